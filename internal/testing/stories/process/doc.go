// Package process is the stage on which stories are played with real processes:
//
//	make stories REAL=1 SEED=1 SEEDS=4
//	make stories REAL=1 ARGS='-story FILE'
//	make stories REAL=1 ARGS='-millrace PATH -previous PATH'
//
// Each broker runs as the user nobody, in a network namespace and on a small ext4 disk of its own
// (package machines). The clients of librdkafka share one Python process, and those of Java one JVM:
// see [driver]. No client gets a setting that works round a fault. It needs Linux, root, Python,
// Maven and a JDK.
//
// A stage on loopback ([NewOnLoopback], or the flag -loopback) needs none of those but Linux. It is
// enough for a story that has only Go's clients, and no fault of a link, a disk or an owner.
//
// Three things differ from separate machines:
//
//   - Wall clocks are stepped by a file that only a broker with the build tag steppedclock reads. With
//     another executable, such steps are left out and named. Producers are given their timestamps.
//   - A slow disk is frozen and thawed in turns, so a write waits for up to the time of a slow sync.
//   - A power cut is a kill behind silent links. It does not lose what was not synced.
package process
