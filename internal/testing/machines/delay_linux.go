package machines

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/millrace/millrace/internal/timeutil"
)

const (
	// maxQueued is how many frames a link holds in each direction. It drops further ones.
	maxQueued = 4096
	// flipEvery is how many frames with data a corrupting link has for each one that it changes.
	flipEvery = 500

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

// Delays returns how long a frame takes on a link. It is asked for each frame, so it may change.
type Delays func(Link) time.Duration

// delayer delays the frames between brokers as netem would, which many kernels lack. It is a TAP device
// on the bridge, and each broker has its MAC address for all the others. IP packets pass unchanged, so
// unlike a proxy it hides neither a refused connection nor the sender, by which a link is cut.
type delayer struct {
	device *os.File
	oneWay Delays

	mu sync.Mutex
	// corrupting counts the frames with data of each link that corrupts.
	corrupting map[Link]int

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
func startDelayer(name string, oneWay Delays) (*delayer, error) {
	device, err := openTap(name)
	if err != nil {
		return nil, fmt.Errorf("create the TAP device that delays the links: %w", err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	delay := &delayer{device: device, oneWay: oneWay, corrupting: map[Link]int{}, cancel: cancel}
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
	queues := map[Link]chan delayedFrame{}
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

		d.corrupt(l, buffer[:length])

		queue := queues[l]
		if queue == nil {
			queue = make(chan delayedFrame, maxQueued)
			queues[l] = queue
			d.running.Go(func() { d.deliver(ctx, queue, l.To) })
		}

		select {
		case queue <- delayedFrame{bytes: slices.Clone(buffer[:length]), due: time.Now().Add(d.oneWay(l))}:
		default: // the link is full, and TCP will retransmit
		}
	}
}

// Corrupt has links flip a bit in some of their TCP data, or ends that. The network must have delays. It is an
// error if a link has then flipped none, since its fault has shown nothing.
func (w *Network) Corrupt(corrupts bool, links ...Link) (err error) {
	if w.delayer == nil {
		return nil
	}

	w.delayer.mu.Lock()
	defer w.delayer.mu.Unlock()

	for _, l := range links {
		frames, hasCorrupted := w.delayer.corrupting[l]
		if corrupts {
			w.delayer.corrupting[l] = frames
			continue
		}

		delete(w.delayer.corrupting, l)
		if hasCorrupted && frames == 0 {
			err = fmt.Errorf("no bit was flipped between brokers %d and %d", l.From, l.To)
		}
	}
	return err
}

// corrupt flips a bit in a frame if it is its turn. The receiver's kernel does not notice, since the sender has
// left the checksum to a device, and a frame from this machine counts as checked.
func (d *delayer) corrupt(l Link, frame []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()

	frames, corrupts := d.corrupting[l]
	data := dataOf(frame)
	if !corrupts || len(data) == 0 {
		return
	}

	if frames%flipEvery == 0 {
		data[rand.IntN(len(data))] ^= 1 << rand.IntN(8)
	}
	d.corrupting[l] = frames + 1
}

// dataOf returns what follows the TCP header in an IPv4 frame, or nil.
func dataOf(frame []byte) []byte {
	const protocolByte, dataOffsetByte = 9, 12

	// Both headers have their lengths in words of four bytes.
	segment := ipHeader + 4*int(frame[ipHeader]&0x0f)
	if frame[ipHeader+protocolByte] != unix.IPPROTO_TCP || len(frame) <= segment+dataOffsetByte {
		return nil
	}
	return frame[min(len(frame), segment+4*int(frame[segment+dataOffsetByte]>>4)):]
}

// linkOf returns the link of an IPv4 frame that was sent to the delayer. The bridge also floods others.
func linkOf(frame []byte) (l Link, found bool) {
	if len(frame) <= receiverByte {
		return Link{}, false
	}

	isIPv4 := frame[etherType] == 0x08 && frame[etherType+1] == 0x00
	if !isIPv4 || !slices.Equal(frame[destinationMAC:sourceMAC], hardware(delayerNumber)) {
		return Link{}, false
	}
	return Link{From: int(frame[senderByte]), To: int(frame[receiverByte])}, true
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
