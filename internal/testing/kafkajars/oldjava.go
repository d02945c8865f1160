package kafkajars

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
)

// oldRelease matches the file "release" of Java 17 or 21.
var oldRelease = regexp.MustCompile(`JAVA_VERSION="(17|21)\b`)

// OldJavaHome returns the home of a Java for programs that call Subject.getSubject, which later
// versions refuse: Spark 4.1, and the login of Kafka's client 2.8.
func OldJavaHome() (string, error) {
	chosen := os.Getenv("OLD_JAVA_HOME")
	if chosen != "" {
		return chosen, nil
	}

	homes, err := filepath.Glob("/usr/lib/jvm/*")
	if err != nil {
		return "", err
	}

	for _, home := range homes {
		release, err := os.ReadFile(filepath.Join(home, "release"))
		if err == nil && oldRelease.Match(release) {
			return home, nil
		}
	}
	return "", errors.New("there is no Java 17 or 21 in /usr/lib/jvm; install one, or set OLD_JAVA_HOME")
}
