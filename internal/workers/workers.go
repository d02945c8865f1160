// Package workers runs short tasks on goroutines that are kept for the next ones.
//
// A new goroutine has a small stack, which the runtime copies each time that it is too little. A
// replication round starts four goroutines, and those copies were a twentieth of its processor time.
package workers

import "sync"

// maxIdle bounds the goroutines that wait for a task, and so the memory of their stacks.
const maxIdle = 64

// Pool starts each task at once: it limits nothing. A nil Pool starts a new goroutine for each. It is
// safe for concurrent use.
type Pool struct {
	mu     sync.Mutex
	idle   []chan task // one for each waiting goroutine, the most recently used last
	closed bool
}

// task is a function, and the group that counts it, if any.
type task struct {
	run   func()
	group *sync.WaitGroup
}

// NewPool returns a pool, which its owner must close.
func NewPool() *Pool { return &Pool{} }

// Go is the go statement.
func (p *Pool) Go(run func()) { p.start(task{run: run}) }

// GoIn is group.Go.
func (p *Pool) GoIn(group *sync.WaitGroup, run func()) {
	group.Add(1)
	p.start(task{run: run, group: group})
}

// start hands a task to a waiting goroutine, or to a new one.
func (p *Pool) start(t task) {
	if p == nil {
		go t.do()
		return
	}

	worker := p.takeIdle()
	if worker == nil {
		go p.work(t)
		return
	}
	worker <- t
}

// do runs a task.
func (t task) do() {
	if t.group != nil {
		defer t.group.Done()
	}
	t.run()
}

// work runs the first task, and further ones for as long as the pool keeps the goroutine.
func (p *Pool) work(first task) {
	first.do()

	tasks := make(chan task, 1)
	for p.keep(tasks) {
		next, open := <-tasks
		if !open {
			return
		}
		next.do()
	}
}

// takeIdle removes and returns the goroutine whose stack is most likely still in the processor's
// cache, or nil if none waits.
func (p *Pool) takeIdle() chan task {
	p.mu.Lock()
	defer p.mu.Unlock()

	if len(p.idle) == 0 {
		return nil
	}
	last := len(p.idle) - 1
	worker := p.idle[last]
	p.idle = p.idle[:last]
	return worker
}

// keep lists a goroutine as waiting. It reports false if that must end instead.
func (p *Pool) keep(worker chan task) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.closed || len(p.idle) >= maxIdle {
		return false
	}
	p.idle = append(p.idle, worker)
	return true
}

// Close ends the waiting goroutines. It does not wait for tasks, and later ones still run.
func (p *Pool) Close() {
	if p == nil {
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()

	p.closed = true
	for _, worker := range p.idle {
		close(worker)
	}
	p.idle = nil
}
