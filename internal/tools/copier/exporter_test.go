package copier

import (
	"errors"
	"slices"
	"testing"
)

func TestExportAndImport(t *testing.T) {
	s := newScene(t, randomLog(1), randomLog(2), randomLog(3), randomLog(4))
	for i, l := range s.logs {
		p := Partition{"t", int32(i)}
		e, im := Exporter{Client: s.config.Source, Partition: p, Until: l.end}, Importer{Client: s.config.Target, Partition: p, Source: "a/b"}
		want := consume(l.page(l.start, 1e9, true), l.start)
		s.change(func() { l.add(plain(l.end, 1, "after the point")) })
		for !e.Done {
			batches := must(e.Read(t.Context()))
			if err := im.Write(t.Context(), Page{Batches: batches, Start: e.Start, Stable: e.End}); err != nil {
				t.Fatal(err)
			}
		}
		if got, _ := s.stored(p.Index); !slices.Equal(got, want) || im.End != e.Until {
			t.Errorf("%s ends at %d, with %q", p, im.End, got)
		}
	}
}

func TestExportWhileTheLogChanges(t *testing.T) {
	s := newScene(t, logOf())
	for name, c := range map[string]struct {
		compacted    bool
		change       func(*fakeLog)
		err          error
		end, skipped int64
	}{
		"new leader":            {false, func(l *fakeLog) { l.epoch++ }, nil, 6, 0},
		"unclean election":      {false, func(l *fakeLog) { l.epoch, l.frames[0] = 1, plain(0, 2, "other") }, ErrStartOver, 2, 0},
		"retention":             {false, func(l *fakeLog) { l.start = 4 }, nil, 6, 2},
		"open transaction":      {false, func(l *fakeLog) { l.end, l.unstable = 4, 4 }, ErrOpenTransaction, 4, 0},
		"compacted":             {true, func(*fakeLog) {}, nil, 8, 0},
		"compacted, new leader": {true, func(l *fakeLog) { l.epoch++ }, ErrStartOver, 2, 0},
		"compacted, new start":  {true, func(l *fakeLog) { l.start = 4 }, ErrStartOver, 2, 0},
	} {
		s.change(func() { s.logs[0] = logOf(plain(0, 2, "a")) })
		e := Exporter{Client: s.config.Source, Partition: Partition{"t", 0}, Until: 6, Compacted: c.compacted}
		_, err := e.Read(t.Context())
		s.change(func() { c.change(s.logs[0].add(plain(2, 2, "b"), plain(4, 2, "c"), plain(6, 2, "d"))) })
		for try := 0; try < 3 && !e.Done && !errors.Is(err, ErrStartOver); try++ {
			_, err = e.Read(t.Context())
		}
		if !errors.Is(err, c.err) || e.End != c.end || e.Skipped != c.skipped || e.Done != (c.err == nil) {
			t.Errorf("%s: ends at %d, skipped %d, %v", name, e.End, e.Skipped, err)
		}
	}
}
