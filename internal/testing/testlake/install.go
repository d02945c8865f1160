package testlake

import (
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
)

//go:embed python/*.py python/*.txt python/*.xml python/pyproject.toml
var sources embed.FS

type interpreter struct{ executable, version string }

// findPython asks python3 for its real path, since a version manager's shim needs the user's environment.
var findPython = sync.OnceValues(func() (interpreter, error) {
	const program = "import sys; assert sys.version_info >= (3, 14); print(sys.implementation.cache_tag, sys.executable)"
	out, err := exec.Command("python3", "-c", program).Output()
	if err != nil {
		return interpreter{}, fmt.Errorf("the readers of tables need python3 in version 3.14, the last for which PyIceberg is built: %w", err)
	}

	version, executable, _ := strings.Cut(strings.TrimSpace(string(out)), " ")
	return interpreter{executable, version}, nil
})

// installSources returns a copy of the folder python.
func installSources() (string, error) {
	return install("sources", "*", nil)
}

// installPackages returns a folder with the packages of a requirements file.
func installPackages(python interpreter, file string) (string, error) {
	name := strings.TrimSuffix(file, ".txt") + "-" + python.version
	pip := exec.Command(python.executable, "-m", "pip", "install", "--quiet", "--no-deps", "--no-compile", "--target", ".", "-r", file)
	return install(name, file, pip)
}

// installJars returns a folder with the jars of pom.xml.
func installJars() (string, error) {
	maven := exec.Command("mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=.")
	return install("jars", "pom.xml", maven)
}

// installTrino returns a folder with the unpacked archives of trino.xml.
func installTrino() (string, error) {
	maven := exec.Command("mvn", "-q", "-B", "-f", "trino.xml", "dependency:unpack")
	return install("trino", "trino.xml", maven)
}

// installing keeps two readers from downloading the same packages at once.
var installing sync.Mutex

// install returns a folder of the user's cache that has the sources which match a pattern, and in which
// the installer, unless nil, has run. Other contents of those sources get another folder.
func install(name, pattern string, installer *exec.Cmd) (string, error) {
	installing.Lock()
	defer installing.Unlock()

	files, err := readSources(pattern)
	if err != nil {
		return "", err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}

	digest := sha256.Sum256(fmt.Appendf(nil, "%q", files))
	dir := filepath.Join(cache, "millrace", "testlake", fmt.Sprintf("%s-%x", name, digest[:6]))
	if exists(dir) {
		return dir, nil
	}

	partial := fmt.Sprintf("%s.partial-%d", dir, os.Getpid())
	defer os.RemoveAll(partial)
	if err := fill(partial, files, installer); err != nil {
		return "", err
	}

	// Another test binary may have been faster.
	if err := os.Rename(partial, dir); err != nil && !exists(dir) {
		return "", err
	}
	return dir, nil
}

// readSources returns the contents of the matching files, by their base names.
func readSources(pattern string) (map[string][]byte, error) {
	paths, err := fs.Glob(sources, "python/"+pattern)
	if err != nil {
		return nil, err
	}

	files := map[string][]byte{}
	for _, path := range paths {
		files[filepath.Base(path)], err = sources.ReadFile(path)
		if err != nil {
			return nil, err
		}
	}
	return files, nil
}

func fill(dir string, files map[string][]byte, installer *exec.Cmd) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o644); err != nil {
			return err
		}
	}
	if installer == nil {
		return nil
	}

	installer.Dir = dir
	out, err := installer.CombinedOutput()
	if err != nil {
		return fmt.Errorf("install a reader, which needs pip, and for Spark and Trino also Maven: %s: %w\n%s", installer, err, out)
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
