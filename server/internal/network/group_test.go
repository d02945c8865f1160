package network

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLimitsCountOverAGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := Config{Group: NewGroup(), ConnectionLimit: func(_ string, total, fromHost int) (string, int) {
			if total >= 3 && fromHost == total {
				return "all", 3
			}
			return "", 0
		}}
		wide := newPipedListener(t, config)
		config.OwnLimits = func() Limits { return Limits{Connections: 1, ConnectionsKey: "own", CreationRate: 1000} }
		narrow := newPipedListener(t, config)
		first := narrow.connect(t)
		narrow.connect(t)
		for range 3 {
			wide.connect(t)
		}
		if wide.Connections() != 2 || narrow.Connections() != 1 || wide.log.count("config=all") != 1 || narrow.log.count("config=own") != 1 {
			t.Fatalf("%d and %d connections; the logs say:\n%s%s", wide.Connections(), narrow.Connections(), wide.log, narrow.log)
		}
		first.Close()
		synctest.Wait()
		wide.connect(t).ping()
	})
}

func TestAGroupSharesTheDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const files = 16
		config := Config{Group: NewGroup(), FileLimit: func() int64 { return files }}
		a, b := newPipedListener(t, config), newPipedListener(t, config)
		for range MaxConnections(files) {
			a.connect(t)
		}
		b.connect(t) // b has been waiting in Accept since before
		b.connect(t)
		if elapse(time.Second); b.Connections() != 0 {
			t.Errorf("%d connections beyond the share", b.Connections())
		}
	})
}

func TestAGroupSharesTheCreationRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := Config{Group: NewGroup()} // 1000 in a second
		a, b := newPipedListener(t, config), newPipedListener(t, config)
		began := time.Now()
		const each = 2 * acceptBurst
		for range each {
			a.connect(t).ping()
			b.connect(t).ping()
		}
		if took := time.Since(began); took < (2*each-acceptBurst-2)*time.Millisecond {
			t.Errorf("%d connections in %s", 2*each, took)
		}
	})
}

func TestClientsThatStartTogetherDoNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, began := newPipedListener(t, Config{}), time.Now()
		for range 200 {
			l.connect(t).ping()
		}
		if took := time.Since(began); took > 0 {
			t.Errorf("they waited for %s", took)
		}
	})
}
