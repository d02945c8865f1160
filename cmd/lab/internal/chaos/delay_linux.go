package chaos

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/millrace/millrace/internal/timeutil"
)

const (
	// farFactor is how much longer the links of a far broker are than the others.
	farFactor = 10
	// maxQueued is how many frames a link holds in each direction. It drops further ones.
	maxQueued = 4096

	// The device's frames begin with a virtio header, so that TCP segments of up to 64 KiB pass whole.
	// An Ethernet header and an IPv4 packet follow. These are offsets in such a frame.
	destinationMAC = 10
	sourceMAC      = destinationMAC + 6
	etherType      = sourceMAC + 6
	ipHeader       = etherType + 2
	senderByte     = ipHeader + 15 // the last of the source address, which is the broker's number
	receiverByte   = ipHeader + 19
	maxFrame       = ipHeader + 64<<10
)

// distances are the round trips between the brokers of a scenario. The zero value has no delay.
type distances struct {
	roundTrip time.Duration
	far       int // the broker whose links take farFactor times as long, or 0
}

// oneWay returns how long a frame takes on a link.
func (d distances) oneWay(l link) time.Duration {
	if l.from == d.far || l.to == d.far {
		return farFactor * d.roundTrip / 2
	}
	return d.roundTrip / 2
}

// delayer delays the frames between brokers as netem would, which many kernels lack. It is a TAP device
// on the bridge, and each broker has its MAC address for all the others. IP packets pass unchanged, so
// unlike a proxy it hides neither a refused connection nor the sender, by which a link is cut.
type delayer struct {
	device    *os.File
	distances distances

	cancel  context.CancelFunc
	running sync.WaitGroup
}

// delayedFrame is a frame on its way.
type delayedFrame struct {
	bytes []byte
	due   time.Time
}

// startDelayer creates a TAP device, which the caller puts on the bridge. It is gone after close, or
// with this process.
func startDelayer(name string, d distances) (*delayer, error) {
	device, err := openTap(name)
	if err != nil {
		return nil, fmt.Errorf("create the TAP device that delays the links (-rtt 0 needs none): %w", err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	delay := &delayer{device: device, distances: d, cancel: cancel}
	delay.running.Go(func() { delay.receive(ctx) })
	return delay, nil
}

func openTap(name string) (*os.File, error) {
	const path = "/dev/net/tun"
	descriptor, err := unix.Open(path, unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}

	err = configureTap(descriptor, name)
	if err != nil {
		unix.Close(descriptor)
		return nil, err
	}
	return os.NewFile(uintptr(descriptor), path), nil
}

func configureTap(descriptor int, name string) error {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return err
	}

	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	err = unix.IoctlIfreq(descriptor, unix.TUNSETIFF, request)
	if err != nil {
		return err
	}
	return unix.IoctlSetInt(descriptor, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4)
}

// close removes the device, and drops the frames on their way.
func (d *delayer) close() {
	d.cancel()
	d.device.Close()
	d.running.Wait()
}

// receive queues each frame on its link, until the device is closed.
func (d *delayer) receive(ctx context.Context) {
	queues := map[link]chan delayedFrame{}
	buffer := make([]byte, maxFrame)

	for {
		length, err := d.device.Read(buffer)
		if err != nil {
			return
		}

		l, found := linkOf(buffer[:length])
		if !found {
			continue
		}

		queue := queues[l]
		if queue == nil {
			queue = make(chan delayedFrame, maxQueued)
			queues[l] = queue
			d.running.Go(func() { d.deliver(ctx, queue, l.to) })
		}

		select {
		case queue <- delayedFrame{bytes: slices.Clone(buffer[:length]), due: time.Now().Add(d.distances.oneWay(l))}:
		default: // the link is full, and TCP will retransmit
		}
	}
}

// linkOf returns the link of an IPv4 frame that was sent to the delayer. The bridge also floods others.
func linkOf(frame []byte) (l link, found bool) {
	if len(frame) <= receiverByte {
		return link{}, false
	}

	isIPv4 := frame[etherType] == 0x08 && frame[etherType+1] == 0x00
	if !isIPv4 || !slices.Equal(frame[destinationMAC:sourceMAC], hardware(delayerNumber)) {
		return link{}, false
	}
	return link{from: int(frame[senderByte]), to: int(frame[receiverByte])}, true
}

// deliver passes a link's frames on to their broker, each when it is due.
func (d *delayer) deliver(ctx context.Context, queue <-chan delayedFrame, receiver int) {
	for {
		var frame delayedFrame
		select {
		case frame = <-queue:
		case <-ctx.Done():
			return
		}

		timeutil.Sleep(ctx, time.Until(frame.due))

		// With the sender's address, the bridge would learn that the sender is behind this device.
		copy(frame.bytes[sourceMAC:], hardware(delayerNumber))
		copy(frame.bytes[destinationMAC:], hardware(receiver))
		_, _ = d.device.Write(frame.bytes) // to TCP a failure is a lost frame
	}
}
