package process

import (
	"debug/buildinfo"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/testing/machines"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

// The clients, by their names in make interop, whose script installs them.
const (
	confluentKafka = "confluent-kafka-2.16.2"
	javaClient     = "java-4.4.0"
)

// driverSources is where the repository has the drivers.
const driverSources = "internal/testing/stories/process/drivers"

// Programs are what a stage runs.
type Programs struct {
	// Current is the millrace under test. Previous is the last release, and may be missing.
	Current, Previous Executable
	// Drivers has the command of each library that does not run in this process.
	Drivers map[story.Library][]string
}

// An Executable is a millrace that any user may run.
type Executable struct {
	// Path is that of a copy of Origin.
	Path, Origin string
	// SteppedClock is set if it was built with that tag.
	SteppedClock bool
}

// InstallExecutable copies a millrace to a path at which the brokers' user can reach it.
func InstallExecutable(origin, path string) (Executable, error) {
	info, err := buildinfo.ReadFile(origin)
	if err != nil {
		return Executable{}, fmt.Errorf("name an executable of millrace: %w", err)
	}

	executable := Executable{Path: path, Origin: origin}
	for _, setting := range info.Settings {
		if setting.Key == "-tags" {
			executable.SteppedClock = slices.Contains(strings.Split(setting.Value, ","), "steppedclock")
		}
	}

	return executable, machines.Execute("", "install", "--mode", "755", origin, path)
}

// InstallDrivers installs the libraries below the root of the repository, compiles the Java driver into
// a directory, and returns the drivers' commands.
func InstallDrivers(root, dir string) (map[story.Library][]string, error) {
	sources := filepath.Join(root, driverSources)

	confluent, err := installClient(root, confluentKafka)
	if err != nil {
		return nil, err
	}

	java, err := installClient(root, javaClient)
	if err != nil {
		return nil, err
	}

	jars := filepath.Join(java, "*")
	err = machines.Execute("", "javac", "-J-XX:TieredStopAtLevel=1", "-Xlint:all", "-cp", jars, "-d", dir, filepath.Join(sources, "Clients.java"))
	if err != nil {
		return nil, err
	}

	return map[story.Library][]string{
		story.Librdkafka: {
			"env", "PYTHONPATH=" + filepath.Join(confluent, "lib"),
			"python3", "-S", "-B", filepath.Join(sources, "clients.py"),
		},
		story.Java: {
			"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xmx512m",
			"-Dorg.slf4j.simpleLogger.showDateTime=true", "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS",
			"-cp", dir + ":" + jars, "Clients",
		},
	}, nil
}

// installClient installs a library unless that has been done, and returns its directory.
func installClient(root, name string) (string, error) {
	err := machines.Execute("", filepath.Join(root, "internal/testing/interop/drivers/install"), name)
	return filepath.Join(root, ".interop", name), err
}
