package top

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	tea "charm.land/bubbletea/v2"
	"github.com/charmbracelet/x/ansi"
	"github.com/google/go-cmp/cmp"
)

var update = flag.Bool("update", false, "write the golden files anew")

// scene is a model and a made-up cluster that it is told of.
type scene struct {
	*model
	t      *testing.T
	second int
	rates  map[string]int64 // of the first partition of each topic, on average
	ends   map[string]int64
	groups []string
	down   int32
}

func newScene(t *testing.T, width, height int) *scene {
	s := &scene{
		model: newModel("broker-1:9092", time.Second, start), t: t, ends: map[string]int64{},
		rates:  map[string]int64{"orders": 40, "clicks": 900, "audit": 0, "__consumer_offsets": 1},
		groups: []string{"analytics", "billing"},
	}
	s.Update(tea.WindowSizeMsg{Width: width, Height: height})
	return s
}

// pass lets so many readings arrive.
func (s *scene) pass(seconds int) *scene {
	for range seconds {
		s.second++
		s.Update(sampleMsg{at: second(s.second), sample: s.sample()})
		var groups []Group
		for i, name := range s.groups {
			lag := Number(max(1-i, 0) * 700 * s.second)
			groups = append(groups, Group{Name: name, State: "Stable", Members: 1, Lag: lag, LagSeconds: lag / 900, partitions: []groupPartition{
				{topic: []string{"clicks", "orders"}[min(i, 1)], committed: 5, end: 5 + lag, lag: lag, lagSeconds: lag / 900, member: name + "-1"},
			}})
		}
		s.Update(groupsMsg{at: second(s.second), groups: groups})
	}
	return s
}

func (s *scene) sample() (out sample) {
	all := []int32{1, 2, 3}
	isr := slices.DeleteFunc(slices.Clone(all), func(node int32) bool { return node == s.down })
	for _, node := range all {
		b := Broker{Node: node, Address: fmt.Sprintf("broker-%d:9092", node), Up: true, Controller: node == 1, Bytes: 48e6, FreeBytes: 82e9}
		if node == s.down {
			b.takeDirs(nil, nil)
		}
		out.brokers = append(out.brokers, b)
	}
	for name, rate := range s.rates {
		s.ends[name] += rate * int64(8+s.second%5) / 10
		topic := Topic{Name: name, internal: strings.HasPrefix(name, "__")}
		for id := range int32(2) {
			end := s.ends[name] / int64(id+1)
			topic.partitions = append(topic.partitions, partition{
				id: id, leader: id + 1, replicas: all, isr: isr, needed: 3, end: end, at: second(s.second), bytes: Number(100 * end),
			})
		}
		out.topics = append(out.topics, topic)
	}
	return out
}

// keys presses keys, which are separated by spaces, and gives the command of the last.
func (s *scene) keys(keys string) (cmd tea.Cmd) {
	named := map[string]tea.KeyPressMsg{
		"enter": {Code: tea.KeyEnter}, "esc": {Code: tea.KeyEscape}, "tab": {Code: tea.KeyTab}, "down": {Code: tea.KeyDown},
		"pgdown": {Code: tea.KeyPgDown}, "backspace": {Code: tea.KeyBackspace}, "ctrl+c": {Code: 'c', Mod: tea.ModCtrl},
	}
	for key := range strings.FieldsSeq(keys) {
		msg, ok := named[key]
		if !ok {
			msg = tea.KeyPressMsg{Code: []rune(key)[0], Text: key}
		}
		_, cmd = s.Update(msg)
		s.View()
	}
	return cmd
}

func (s *scene) text() string { return ansi.Strip(s.View().Content) }

// shows demands that the screen matches each pattern, and none that begins with "!".
func (s *scene) shows(patterns ...string) {
	s.t.Helper()
	for _, pattern := range patterns {
		if p, not := strings.CutPrefix(pattern, "!"); regexp.MustCompile(p).MatchString(s.text()) == not {
			s.t.Errorf("want %q on:\n%s", pattern, s.text())
		}
	}
}

func TestScreens(t *testing.T) {
	empty := newScene(t, 80, 24)
	empty.rates, empty.groups = nil, nil
	down := newScene(t, 80, 24).pass(30)
	down.down = 3
	pressed := func(keys string) *scene {
		s := newScene(t, 80, 24).pass(30)
		s.keys(keys)
		return s
	}
	for name, s := range map[string]*scene{
		"80x24": pressed(""), "120x40": newScene(t, 120, 40).pass(90), "40x10": newScene(t, 40, 10).pass(30),
		"connecting": newScene(t, 80, 24), "empty": empty.pass(2), "broker-down": down.pass(3),
		"topic": pressed("enter"), "group": pressed("3 enter"), "broker": pressed("1 enter"), "help": pressed("?"),
	} {
		file := filepath.Join("testdata", name+".txt")
		if *update {
			if err := os.WriteFile(file, []byte(s.text()+"\n"), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(file)
		if diff := cmp.Diff(string(want), s.text()+"\n"); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got):\n%s", name, err, diff)
		}
	}
}

var (
	oddNames = []string{"\x1b[2J\x1b]0;title\a", "two\nlines\t\u202e\xff", "注文を処理する" + strings.Repeat("グループ", 20), "👩‍👩‍👧 e\u0301", ""}
	colors   = regexp.MustCompile("\x1b\\[[0-9;]*m")
)

func TestEverySizeIsKeptAndNamesStayText(t *testing.T) {
	for _, keys := range []string{"", "?", "3 enter", "3 G enter", "1 enter s s s", "z / 注 文", "p"} {
		s := newScene(t, 80, 24)
		s.groups, s.rates[strings.Repeat("long.", 49)] = oddNames, 3
		s.pass(5).keys(keys)
		for _, width := range []int{0, 1, 12, 29, 30, 31, 47, 80, 300} {
			for _, height := range []int{0, 1, 6, 7, 17, 18, 32} {
				s.Update(tea.WindowSizeMsg{Width: width, Height: height})
				lines := s.lines()
				if len(lines) > height || width >= leastWidth && height >= leastHeight && len(lines) != height {
					t.Fatalf("%q at %dx%d: %d lines", keys, width, height, len(lines))
				}
				for _, line := range lines {
					line = colors.ReplaceAllString(line, "")
					cells := ansi.StringWidthWc(line)
					if cells > width || strings.ContainsAny(line, "│╭╰") && cells != width || strings.ContainsFunc(line, unicode.IsControl) {
						t.Fatalf("%q at %dx%d: %d cells in %q", keys, width, height, cells, line)
					}
				}
			}
		}
	}
	s := newScene(t, 120, 40)
	s.groups = oddNames
	s.pass(1).shows(`\\x1b\[2J\\x1b]0;title\\x07`, `two\\nlines\\t\\u202e\\xff`, `注文を処理する.*…`)
}

func TestScrollingThroughHundredsOfTopics(t *testing.T) {
	s := newScene(t, 80, 24)
	for i := range 500 {
		s.rates[fmt.Sprintf("idle-%03d", i)] = 0
	}
	s.pass(3).shows("›clicks", "1-7 of 503", "analytics", "broker-3")
	s.keys("pgdown")
	s.shows("›idle-004", "2-8 of 503")
	s.keys("G down")
	s.shows("›idle-499", "497-503 of 503")
	s.keys("z")
	s.shows("›idle-499", "486-503 of 503", "!analytics")
	s.Update(tea.WindowSizeMsg{Width: 80, Height: 8})
	s.shows("›idle-499", "502-503 of 503")
	delete(s.rates, "idle-499")
	s.pass(1).shows("›idle-498")
	s.keys("g")
	s.shows("›clicks")
}

func TestTheSelectionStaysWithItsRow(t *testing.T) {
	s := newScene(t, 80, 24).pass(3)
	s.keys("j")
	s.rates["audit"] = 1e6
	s.pass(3).shows(`(?s)audit.*clicks.*›orders`)
	s.keys("enter")
	s.shows("Topic orders")
	delete(s.rates, "orders")
	s.pass(1).keys("s j r")
	s.shows("This topic is gone")
	s.rates["orders"] = 1
	s.pass(1).shows("Topic orders · 2 partitions")
	s.keys("esc")
	s.shows("Brokers")
}

func TestSorting(t *testing.T) {
	s := newScene(t, 80, 24).pass(3)
	s.shows("↓REC/S", `(?s)clicks.*orders.*audit`, "!__consumer")
	s.keys("r")
	s.shows("↑REC/S", `(?s)›audit.*orders.*clicks`)
	s.keys("s")
	s.shows("TOPIC↑", `(?s)›audit.*clicks.*orders`)
	s.keys("i")
	s.shows("›__consumer_offsets")
	for _, reversed := range []bool{false, true} {
		table := brokersTable(Snapshot{Brokers: []Broker{{Node: 1, Bytes: unknown}, {Node: 2, Bytes: 7}}})
		if table.sort(order{5, reversed}); table.rows[1].id != "1" {
			t.Errorf("reversed %t: an unknown size comes first", reversed)
		}
	}
}

func TestFiltering(t *testing.T) {
	s := newScene(t, 80, 24).pass(3)
	if cmd := s.keys("/ O r q"); cmd != nil {
		t.Error("q in a filter quits")
	}
	s.shows("No topic matches", "No group matches")
	s.keys("backspace enter")
	s.shows("Topics /Or", "›orders", "billing", "!clicks", "!analytics")
	s.keys("esc")
	s.shows("clicks", "analytics", "!/Or")
	s.keys("/")
	s.Update(tea.PasteMsg{Content: "a\x1b[2J"})
	s.shows(`/a\\x1b\[2J`)
}

func TestPauseKeepsTheScreenAndLosesNoReading(t *testing.T) {
	s, other := newScene(t, 80, 24).pass(3), newScene(t, 80, 24).pass(13)
	s.keys("p")
	before := s.text()
	if s.pass(10).shows("paused +12:00:03"); s.text() != before {
		t.Errorf("changed:\n%s", s.text())
	}
	if s.keys("p"); s.text() != other.text() {
		t.Errorf("after the pause:\n%s", s.text())
	}
}

func TestALostClusterIsShownAndComesBack(t *testing.T) {
	s := newScene(t, 80, 24).pass(3)
	s.Update(clockMsg(second(10))) // a reading hangs
	s.shows("no answer · data is 7s old", "!healthy", "clicks")
	s.Update(sampleMsg{at: second(70), err: context.DeadlineExceeded})
	s.shows("data is 1m07s old · no answer in time")
	if strings.Contains(s.View().Content, string(good)) {
		t.Error("old data is green")
	}
	s.second = 70
	s.pass(1).shows("● healthy", "!old")
	s.Update(sampleMsg{at: second(80), sample: s.sample()})
	s.shows("● healthy", "Groups ─+ 9s old")
}

func TestQuitting(t *testing.T) {
	for keys, want := range map[string]tea.Msg{"q": tea.QuitMsg{}, "? q": tea.QuitMsg{}, "enter q": tea.QuitMsg{}, "/ ctrl+c": tea.InterruptMsg{}} {
		if cmd := newScene(t, 80, 24).pass(1).keys(keys); cmd == nil || cmd() != want {
			t.Errorf("%q does not give %T", keys, want)
		}
	}
}

// BenchmarkScreen is the work of one key with a thousand topics.
func BenchmarkScreen(b *testing.B) {
	s := newScene(nil, 120, 40)
	for i := range 1000 {
		s.rates[fmt.Sprint("topic-", i)] = int64(i)
	}
	s.pass(historyLength)
	for b.Loop() {
		s.keys("j")
	}
}
