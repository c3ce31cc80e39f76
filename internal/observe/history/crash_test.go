package history

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/crashtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// stepTimes returns the times of a scenario's writes. The first two share their files, the third
// starts a new hour, and the last follows the crash.
func stepTimes() []time.Time {
	return []time.Time{noon, noon.Add(time.Minute), noon.Add(time.Hour), noon.Add(time.Hour + time.Minute)}
}

// crashWhileRecording interrupts a store that gets a write at each of stepTimes. open returns the store's write
// function, and stored returns the times of what it holds.
func crashWhileRecording(t *testing.T, open func(dir string) func(step int) error, stored func(dir string) ([]time.Time, error)) {
	times := stepTimes()
	last := len(times) - 1
	crashtest.Run(t, crashtest.Scenario{
		Run: func(dir string, ack func()) error {
			write := open(dir)
			for step := range last {
				if err := write(step); err != nil {
					return err
				}
				ack()
			}
			return nil
		},
		Check: func(t *testing.T, dir string, acked int) {
			// The next write goes to the files that the interrupted one has touched.
			write := open(dir)
			for step := acked; step <= last; step++ {
				if err := write(step); err != nil {
					t.Fatal(err)
				}
			}
			got, err := stored(dir)
			if got = slices.CompactFunc(got, time.Time.Equal); err != nil || !slices.EqualFunc(got, times, time.Time.Equal) {
				t.Errorf("it holds %v (%v), want %v", got, err, times)
			}
		},
	})
}

func TestCrashPointsWhileRecordingDecisions(t *testing.T) {
	testenv.CI(t)
	crashWhileRecording(t, func(dir string) func(int) error {
		tape := NewTape(dir)
		return func(step int) error {
			at := stepTimes()[step]
			r := autoscale.Record{Input: autoscale.Input{Now: at, Frames: []autoscale.Frame{{At: at}}}}
			return errors.Join(tape.Add("web", r), tape.Flush(at, noon))
		}
	}, func(dir string) (all []time.Time, err error) {
		_, err = NewTape(dir).Read("web", noon, noon.Add(day), func(r autoscale.Record) bool {
			all = append(all, r.Input.Now)
			return true
		})
		return all, err
	})
}

func TestCrashPointsWhileRecordingMetrics(t *testing.T) {
	testenv.CI(t)
	crashWhileRecording(t, func(dir string) func(int) error {
		series := NewSeries(dir)
		return func(step int) error {
			series.add(stepTimes()[step], web, load(stepTimes()[step]))
			return series.Close()
		}
	}, func(dir string) (all []time.Time, err error) {
		got, err := NewSeries(dir).Read(exchange.RecordedQuery{Subjects: []exchange.Subject{web}, From: noon, Step: time.Minute, Steps: 90})
		if err != nil {
			return nil, err
		}
		for n, value := range got[0].Columns[exchange.ColumnCPU] {
			if value.Known() {
				all = append(all, noon.Add(time.Duration(n)*time.Minute))
			}
		}
		return all, nil
	})
}

func TestCrashPointsWhileRecordingEvents(t *testing.T) {
	testenv.CI(t)
	crashWhileRecording(t, func(dir string) func(int) error {
		log := newEventLog(dir)
		return func(step int) error {
			// The state has only the newest event, so it cannot replace one that the files have lost.
			c := state.New()
			c.Time, c.LastEvent = stepTimes()[step], uint64(step+1)
			c.Events = c.Events.Put(fmt.Sprint(step), state.Event{Seq: c.LastEvent, At: c.Time})
			return log.record(c)
		}
	}, func(dir string) (all []time.Time, err error) {
		events, err := newEventLog(dir).read(state.New(), noon, noon.Add(day))
		for _, e := range events {
			all = append(all, e.At)
		}
		return all, err
	})
}
