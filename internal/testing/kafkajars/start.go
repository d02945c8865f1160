package kafkajars

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// kafkaProperties takes the client port, the controller port and the data folder. The time-outs
// are long so that a busy machine does not make the controller fence its only broker. Like Millrace,
// Kafka is to abort a transaction as soon as it times out.
const kafkaProperties = `process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://127.0.0.1:%[1]d,CONTROLLER://127.0.0.1:%[2]d
controller.listener.names=CONTROLLER
controller.quorum.voters=1@127.0.0.1:%[2]d
controller.quorum.append.linger.ms=0
broker.session.timeout.ms=600000
initial.broker.registration.timeout.ms=600000
log.initial.task.delay.ms=86400000
log.dirs=%[3]s
transaction.state.log.min.isr=1
transaction.abort.timed.out.transaction.cleanup.interval.ms=100
`

// Start runs one broker with its files in dir, until stop is called. The properties override the
// defaults, and format has more arguments for Kafka's storage tool.
func Start(ctx context.Context, dir string, port, controllerPort int, properties string, format ...string) (stop func(), err error) {
	libs, err := Install(ctx)
	if err != nil {
		return nil, err
	}
	return start(ctx, libs, dir, port, controllerPort, properties, format)
}

// StartOld is Start for OldVersion.
func StartOld(ctx context.Context, dir string, port, controllerPort int, properties string, format ...string) (stop func(), err error) {
	libs, err := installOld(ctx)
	if err != nil {
		return nil, err
	}
	return start(ctx, libs, dir, port, controllerPort, properties, format)
}

func start(ctx context.Context, libs, dir string, port, controllerPort int, properties string, format []string) (stop func(), err error) {
	properties = fmt.Sprintf(kafkaProperties, port, controllerPort, filepath.ToSlash(filepath.Join(dir, "kafka"))) + properties
	format = append([]string{"kafka.tools.StorageTool", "format", "-t", "ZGlmZmVyZW50aWFsLXRlcw", "-c", "kafka.properties"}, format...)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	for name, content := range map[string]string{"kafka.properties": properties, "log4j2.xml": Log4j} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
			return nil, err
		}
	}
	java := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, "java", append([]string{"-Xmx1G", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
			"-Dlog4j2.configurationFile=log4j2.xml", "-cp", filepath.Join(libs, "*")}, args...)...)
		cmd.Dir, cmd.SysProcAttr = dir, ChildAttributes()
		return cmd
	}
	if out, err := java(format...).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("format Kafka's storage (Java 25 is needed): %w\n%s", err, out)
	}
	return runUntilStarted(java("kafka.Kafka", "kafka.properties"), filepath.Join(dir, "kafka.log"))
}

// runUntilStarted starts Kafka and returns once its log says that it serves.
func runUntilStarted(cmd *exec.Cmd, logName string) (stop func(), err error) {
	logFile, err := os.Create(logName)
	if err != nil {
		return nil, err
	}
	defer logFile.Close()
	cmd.Stdout, cmd.Stderr = logFile, logFile
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	exited := make(chan struct{})
	go func() {
		_ = cmd.Wait() // Kafka is killed in the end, and its log explains an earlier exit
		close(exited)
	}()
	stop = func() {
		_ = cmd.Process.Kill() // fails only if Kafka has exited
		<-exited
	}
	deadline := time.After(5 * time.Minute)
	for {
		logged, _ := os.ReadFile(logName)
		if bytes.Contains(logged, []byte("Kafka Server started")) {
			return stop, nil
		}
		select {
		case <-time.After(100 * time.Millisecond):
			continue
		case <-exited:
		case <-deadline:
		}
		stop()
		logged, _ = os.ReadFile(logName)
		return nil, fmt.Errorf("the Kafka broker did not start:\n%s", logged)
	}
}
