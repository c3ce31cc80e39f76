package history

import (
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// bins aggregates rows by step.
type bins struct {
	from, step int64
	rows       []row
}

// add adds a tier's row to the step that contains it, or to all steps that it
// spans, limited to the steps between from and to.
func (b *bins) add(r *row, span, from, to int64) {
	if r.at+span <= from || r.at >= to {
		return
	}
	first := floorDiv(r.at-b.from, b.step)
	last := first
	if span > b.step {
		first = floorDiv(r.at-b.from+b.step-1, b.step)
		last = floorDiv(r.at+span-1-b.from, b.step)
	}
	for n := max(0, first); n <= last && n < int64(len(b.rows)); n++ {
		if begin := b.from + n*b.step; begin >= from && begin < to {
			b.rows[n].add(r)
		}
	}
}

func floorDiv(a, b int64) int64 { return (a - mod(a, b)) / b }

// maxFineSteps is the number of steps, summed over a query's subjects, above which the
// result omits the parts of buckets. They would triple its size.
const maxFineSteps = 10_000

// Read returns the recorded data of the query's subjects. Each step comes from
// the coarsest tier that is fine enough or, if that tier no longer has the
// data, from the finest tier that does.
func (s *Series) Read(q exchange.RecordedQuery) ([]exchange.Recording, error) {
	s.disk.Lock()
	defer s.disk.Unlock()
	s.mu.Lock()
	now := s.last.Unix()
	s.mu.Unlock()
	requested := len(slices.DeleteFunc(slices.Clone(q.Subjects), isPoolSubject))
	var out []exchange.Recording
	for _, subject := range q.Subjects {
		b := bins{from: q.From.Unix(), step: max(1, int64(q.Step/time.Second)), rows: make([]row, q.Steps)}
		first := 0
		for first+1 < len(tiers) && tiers[first+1].step <= q.Step {
			first++
		}
		to := q.To().Unix()
		for n := first; n < len(tiers) && to > b.from; n++ {
			from := max(b.from, now-int64(tiers[n].keep/time.Second))
			if n == len(tiers)-1 {
				from = b.from
			}
			if from < to {
				// Each step is read from only one tier.
				from = b.from + floorDiv(from-b.from+b.step-1, b.step)*b.step
				if err := s.readTier(subject, n, &b, from, to); err != nil {
					return nil, err
				}
				to = min(to, from)
			}
		}
		r := b.recording()
		if requested*q.Steps > maxFineSteps {
			r.Fine = nil
		}
		out = append(out, r)
	}
	return out, nil
}

// readTier adds one tier's rows in a time range to b.
func (s *Series) readTier(subject exchange.Subject, n int, b *bins, from, to int64) error {
	t := tiers[n]
	span := int64(t.step / time.Second)
	segment := int64(t.segment / time.Second)
	take := func(r *row) { b.add(r, span, from, to) }
	for _, begin := range segments(filepath.Join(s.dir, t.name)) {
		if begin+segment <= from-span || begin >= to {
			continue
		}
		path := filepath.Join(s.dir, t.name, strconv.FormatInt(begin, 10), filepath.Base(s.path(t, begin, subject)))
		if _, err := scan(path, func(data []byte) error { return rows(data, take) }); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for at := from - span - mod(from-span, segment); at < to; at += segment {
		if pending := s.pending[s.path(t, at, subject)]; pending != nil {
			if err := rows(pending.data, take); err != nil {
				return err
			}
		}
	}
	if making := s.openRows[subject]; making != nil {
		open := making[0].clone()
		for finer := range n {
			// A row is added to the next coarser tier only once it is complete.
			next := making[finer+1].clone()
			if begin := open.at - mod(open.at, int64(tiers[finer+1].step/time.Second)); begin != next.at {
				b.add(&next, int64(tiers[finer+1].step/time.Second), from, to)
				next = row{at: begin}
			}
			next.add(&open)
			open = next
		}
		take(&open)
	}
	return nil
}

// recording returns the columns and buckets that have data.
func (b *bins) recording() exchange.Recording {
	var out exchange.Recording
	for column, name := range columns {
		var figures []exchange.Figure
		for n := range b.rows {
			if b.rows[n].weight[column] == 0 {
				continue
			}
			if figures == nil {
				figures = make([]exchange.Figure, len(b.rows))
				for n := range figures {
					figures[n] = exchange.Unknown()
				}
			}
			figures[n] = exchange.Figure(b.rows[n].mean(column))
		}
		if figures == nil {
			continue
		}
		if out.Columns == nil {
			out.Columns = map[exchange.Column][]exchange.Figure{}
		}
		out.Columns[name] = figures
	}
	for n := range b.rows {
		if len(b.rows[n].buckets) == 0 {
			continue
		}
		if out.Buckets == nil {
			out.Buckets = make([][]uint64, len(b.rows))
			out.Fine = make([]accesslog.Fine, len(b.rows))
		}
		out.Buckets[n] = b.rows[n].buckets
		out.Fine[n] = b.rows[n].fine
	}
	return out
}
