package client

import (
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// programOptions are the options of WithKgo, taken apart. The sender chooses a record's partition
// before franz-go has it. So it needs the partitioner, and the hooks that may change a record first.
type programOptions struct {
	partitioner kgo.Partitioner // nil unless the program has set one
	recordHooks *recordHooks    // nil if there are none
	options     []kgo.Opt       // for the sender's franz-go clients
}

func splitOptions(options []kgo.Opt) programOptions {
	var split programOptions
	taken := &recordHooks{}

	for _, option := range options {
		partitioner, hooks := contentsOf(option)
		if partitioner != nil {
			split.partitioner = partitioner
		}
		if slices.ContainsFunc(hooks, isRecordHook) {
			split.recordHooks = taken
			option = kgo.WithHooks(taken.takeOver(hooks)...)
		}
		split.options = append(split.options, option)
	}
	return split
}

// contentsOf returns the partitioner or the hooks that an option sets. Only a client tells that, so
// the option gets one, which never connects.
func contentsOf(option kgo.Opt) (partitioner kgo.Partitioner, hooks []kgo.Hook) {
	switch option.(type) {
	case kgo.ConsumerOpt, kgo.GroupOpt:
		return nil, nil
	}

	unset := &keepingPartitioner{}
	client, err := kgo.NewClient(kgo.RecordPartitioner(unset), option)
	if err != nil { // it is valid only beside another option, so it is neither
		return nil, nil
	}
	defer client.Close()

	if found, _ := client.OptValue(kgo.RecordPartitioner).(kgo.Partitioner); found != kgo.Partitioner(unset) {
		partitioner = found
	}

	hooks, _ = client.OptValue(kgo.WithHooks).([]kgo.Hook)
	return partitioner, hooks
}

// recordHooks are the program's hooks for the beginning and the end of a record. The sender calls them
// for its records, once each, also for those that it sends twice or never.
type recordHooks struct {
	buffered   []kgo.HookProduceRecordBuffered
	unbuffered []kgo.HookProduceRecordUnbuffered
	ending     sync.Mutex // franz-go calls the latter one at a time
}

func isRecordHook(hook kgo.Hook) bool {
	switch hook.(type) {
	case kgo.HookProduceRecordBuffered, kgo.HookProduceRecordUnbuffered:
		return true
	}
	return false
}

// takeOver returns hooks that do all that the given ones do, but for the sender's records.
func (h *recordHooks) takeOver(hooks []kgo.Hook) (rest []kgo.Hook) {
	for _, hook := range hooks {
		if !isRecordHook(hook) {
			rest = append(rest, hook)
			continue
		}

		own := forOtherRecords{ending: &h.ending}
		own.buffered, _ = hook.(kgo.HookProduceRecordBuffered)
		own.unbuffered, _ = hook.(kgo.HookProduceRecordUnbuffered)
		if own.buffered != nil {
			h.buffered = append(h.buffered, own.buffered)
		}
		if own.unbuffered != nil {
			h.unbuffered = append(h.unbuffered, own.unbuffered)
		}
		rest = append(append(rest, own), otherParts(hook)...)
	}
	return rest
}

// begin calls the hooks for a new record, which they may change.
func (h *recordHooks) begin(o *outgoing) {
	for _, hook := range h.buffered {
		hook.OnProduceRecordBuffered(&o.sent)
	}
	o.bytes, o.size = measure(&o.sent)
	o.hooks = h
}

// end calls the hooks for a record's outcome. h is nil for a record that they have not seen.
func (h *recordHooks) end(o *outgoing, err error) {
	if h == nil {
		return
	}

	h.ending.Lock()
	defer h.ending.Unlock()
	for _, hook := range h.unbuffered {
		hook.OnProduceRecordUnbuffered(&o.sent, err)
	}
}

// forOtherRecords passes on the records that the sender has not placed. Either hook may be nil.
type forOtherRecords struct {
	buffered   kgo.HookProduceRecordBuffered
	unbuffered kgo.HookProduceRecordUnbuffered
	ending     *sync.Mutex
}

// OnProduceRecordBuffered implements kgo.HookProduceRecordBuffered.
func (h forOtherRecords) OnProduceRecordBuffered(r *Record) {
	if h.buffered != nil && outgoingOf(r) == nil {
		h.buffered.OnProduceRecordBuffered(r)
	}
}

// OnProduceRecordUnbuffered implements kgo.HookProduceRecordUnbuffered.
func (h forOtherRecords) OnProduceRecordUnbuffered(r *Record, err error) {
	if h.unbuffered != nil && outgoingOf(r) == nil {
		h.ending.Lock()
		defer h.ending.Unlock()
		h.unbuffered.OnProduceRecordUnbuffered(r, err)
	}
}

// otherParts returns one hook for each further interface of franz-go that a hook implements.
func otherParts(hook kgo.Hook) []kgo.Hook {
	return slices.Concat(
		part(hook, func(h kgo.HookNewClient) any { return struct{ kgo.HookNewClient }{h} }),
		part(hook, func(h kgo.HookClientClosed) any { return struct{ kgo.HookClientClosed }{h} }),
		part(hook, func(h kgo.HookBrokerConnect) any { return struct{ kgo.HookBrokerConnect }{h} }),
		part(hook, func(h kgo.HookBrokerDisconnect) any { return struct{ kgo.HookBrokerDisconnect }{h} }),
		part(hook, func(h kgo.HookBrokerWrite) any { return struct{ kgo.HookBrokerWrite }{h} }),
		part(hook, func(h kgo.HookBrokerRead) any { return struct{ kgo.HookBrokerRead }{h} }),
		part(hook, func(h kgo.HookBrokerE2E) any { return struct{ kgo.HookBrokerE2E }{h} }),
		part(hook, func(h kgo.HookBrokerThrottle) any { return struct{ kgo.HookBrokerThrottle }{h} }),
		part(hook, func(h kgo.HookGroupManageError) any { return struct{ kgo.HookGroupManageError }{h} }),
		part(hook, func(h kgo.HookProduceBatchWritten) any { return struct{ kgo.HookProduceBatchWritten }{h} }),
		part(hook, func(h kgo.HookProduceRecordPartitioned) any {
			return struct {
				kgo.HookProduceRecordPartitioned
			}{h}
		}),
		part(hook, func(h kgo.HookFetchBatchRead) any { return struct{ kgo.HookFetchBatchRead }{h} }),
		part(hook, func(h kgo.HookFetchRecordBuffered) any { return struct{ kgo.HookFetchRecordBuffered }{h} }),
		part(hook, func(h kgo.HookFetchRecordUnbuffered) any { return struct{ kgo.HookFetchRecordUnbuffered }{h} }),
		part(hook, func(h kgo.HookPollStart) any { return struct{ kgo.HookPollStart }{h} }),
	)
}

// part returns a hook with only the methods of H, or none if the given one lacks them.
func part[H any](hook kgo.Hook, narrow func(H) any) []kgo.Hook {
	h, ok := hook.(H)
	if !ok {
		return nil
	}
	return []kgo.Hook{narrow(h)}
}
