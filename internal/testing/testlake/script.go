package testlake

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/testing/kafkajars"
)

// requestTimeout has room for Spark's start on a busy machine.
const requestTimeout = 5 * time.Minute

// script is a Python program that responds to requests, as protocol.py describes.
type script struct {
	file       string
	needsSpark bool
	needsTrino bool

	mu        sync.Mutex
	process   *exec.Cmd // nil unless it runs
	requests  io.Writer
	responses *json.Decoder
	log       bytes.Buffer // may be read once the process has ended
}

// call sends a request, and decodes the response into result. It starts the process if need be.
func (s *script) call(r request, result any) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.process == nil {
		if err := s.start(); err != nil {
			return err
		}
	}

	response := struct {
		Result any
		Error  string
	}{Result: result}
	if err := s.exchange(r, &response); err != nil {
		exit := s.stop()
		return fmt.Errorf("%s does not respond: %w (%v)\n%s", s.file, err, exit, &s.log)
	}

	if response.Error != "" {
		return errors.New(response.Error)
	}
	return nil
}

func (s *script) exchange(r request, response any) error {
	process := s.process.Process
	timeout := time.AfterFunc(requestTimeout, func() { _ = process.Kill() })
	defer timeout.Stop()

	if err := json.NewEncoder(s.requests).Encode(r); err != nil {
		return err
	}
	return s.responses.Decode(response)
}

func (s *script) start() error {
	process, err := s.command()
	if err != nil {
		return err
	}
	s.log.Reset()
	process.Stderr = &s.log
	process.WaitDelay = time.Second

	s.requests, err = process.StdinPipe()
	if err != nil {
		return err
	}
	output, err := process.StdoutPipe()
	if err != nil {
		return err
	}
	s.responses = json.NewDecoder(output)

	if err := process.Start(); err != nil {
		return err
	}
	s.process = process
	return nil
}

// stop ends the process, and returns how it has ended.
func (s *script) stop() error {
	_ = s.process.Process.Kill() // fails only if it has exited
	exit := s.process.Wait()
	s.process = nil
	return exit
}

// command installs what the script needs, and returns its command.
func (s *script) command() (*exec.Cmd, error) {
	if s.needsTrino {
		server, err := installTrino()
		if err != nil {
			return nil, err
		}
		return pythonCommand([]string{"readers.txt"}, s.file, server)
	}

	if !s.needsSpark {
		return pythonCommand([]string{"readers.txt"}, s.file)
	}

	return sparkCommand(s.file)
}

// sparkCommand is command for a script that needs Spark. Iceberg has no runtime for a Spark that runs
// on Java 25.
func sparkCommand(file string) (*exec.Cmd, error) {
	javaHome, err := kafkajars.OldJavaHome()
	if err != nil {
		return nil, err
	}

	jars, err := installJars()
	if err != nil {
		return nil, err
	}

	command, err := pythonCommand([]string{"readers.txt", "spark.txt"}, file, jars)
	if err != nil {
		return nil, err
	}

	command.Env = append(command.Env, "JAVA_HOME="+javaHome)
	return command, nil
}

// pythonCommand returns a command that runs in a copy of the folder python. It has only the packages of
// some requirements files, and neither the user's home nor their environment.
func pythonCommand(requirements []string, args ...string) (*exec.Cmd, error) {
	python, err := findPython()
	if err != nil {
		return nil, err
	}
	dir, err := installSources()
	if err != nil {
		return nil, err
	}

	var path []string
	for _, file := range requirements {
		packages, err := installPackages(python, file)
		if err != nil {
			return nil, err
		}
		path = append(path, packages)
	}

	command := exec.Command(python.executable, append([]string{"-S"}, args...)...)
	command.Dir = dir
	command.Env = []string{
		"HOME=" + dir,
		"PATH=" + os.Getenv("PATH"),
		"LC_ALL=C.UTF-8",
		"PYTHONPATH=" + strings.Join(path, string(filepath.ListSeparator)),
		"PYSPARK_PYTHON=" + python.executable,
		"SPARK_LOCAL_IP=127.0.0.1",
		"AWS_EC2_METADATA_DISABLED=true",
	}
	return command, nil
}
