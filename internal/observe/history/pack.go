package history

import (
	"bytes"
	"compress/flate"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/autoscale"
)

// An hour of decisions is packed by column, because values of one field are
// much more alike than the values within one frame. Frames are converted
// through their JSON encoding, so new fields need no change here.

// packedHour is the packed form of one hour.
type packedHour struct {
	// Frames is the number of frames. Columns holds each field with one line
	// per frame. A line is empty if the value is unchanged, and absentField if
	// the field is absent.
	Frames  int               `json:"frames"`
	Columns map[string]string `json:"columns"`
	Records []packedRecord    `json:"records"`
}

type packedRecord struct {
	entry
	// After is the number of frames that precede the record.
	After int `json:"after"`
}

const (
	absentField = "-"
	timeField   = "at"
)

// packFile replaces an hour's file with its packed form.
func packFile(path string) error {
	if _, err := os.Stat(path + packedExt); err == nil {
		// The daemon exited after packing the file but before removing it.
		return remove(path)
	}
	var all []entry
	if err := entries(path, func(e entry) { all = append(all, e) }); err != nil {
		return err
	}
	data, err := pack(all)
	if err != nil {
		return err
	}
	draft := path + ".new"
	if err := writeSynced(draft, data); err != nil {
		return errors.Join(err, remove(draft))
	}
	if err := os.Rename(draft, path+packedExt); err != nil {
		return err
	}
	return remove(path)
}

func writeSynced(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// columnWriter splits frames into the lines of packedHour.Columns.
type columnWriter struct {
	frames int
	lines  map[string][]string
	// last maps each column to its latest value, and at is the latest time in milliseconds.
	last map[string]string
	at   int64
}

func (w *columnWriter) add(frame autoscale.Frame) error {
	text, err := json.Marshal(frame)
	if err != nil {
		return err
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(text, &fields); err != nil {
		return err
	}
	for name := range fields {
		if _, known := w.lines[name]; !known {
			w.lines[name] = slices.Repeat([]string{""}, w.frames)
			w.last[name] = absentField
		}
	}
	for name := range w.lines {
		value := absentField
		if field, ok := fields[name]; ok {
			value = string(field)
		}
		if name == timeField && frame.At.Truncate(time.Millisecond).Equal(frame.At) {
			value = strconv.FormatInt(frame.At.UnixMilli()-w.at, 10)
			w.at = frame.At.UnixMilli()
		}
		line := value
		if value == w.last[name] {
			line = ""
		}
		w.lines[name] = append(w.lines[name], line)
		w.last[name] = value
	}
	w.frames++
	return nil
}

func pack(all []entry) ([]byte, error) {
	h := packedHour{Columns: map[string]string{}}
	columns := columnWriter{lines: map[string][]string{}, last: map[string]string{}}
	for _, e := range all {
		for _, frame := range e.Frames {
			if err := columns.add(frame); err != nil {
				return nil, err
			}
		}
		if e.Record != nil {
			e.Frames = nil
			h.Records = append(h.Records, packedRecord{e, columns.frames})
		}
	}
	h.Frames = columns.frames
	for name, lines := range columns.lines {
		h.Columns[name] = strings.Join(lines, "\n")
	}
	var out bytes.Buffer
	w, err := flate.NewWriter(&out, flate.BestCompression)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(json.NewEncoder(w).Encode(h), w.Close()); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// unpackLimit limits the uncompressed size of a packed hour.
const unpackLimit = 64 << 20

func unpack(data []byte) ([]entry, error) {
	var h packedHour
	if err := json.NewDecoder(io.LimitReader(flate.NewReader(bytes.NewReader(data)), unpackLimit)).Decode(&h); err != nil {
		return nil, fmt.Errorf("unpack: %w", err)
	}
	frames, err := h.frames()
	if err != nil {
		return nil, err
	}
	var all []entry
	from := 0
	for _, r := range h.Records {
		if r.After < from || r.After > len(frames) {
			return nil, errors.New("unpack: a decision is out of order")
		}
		r.Frames = frames[from:r.After]
		from = r.After
		all = append(all, r.entry)
	}
	if from < len(frames) {
		all = append(all, entry{Frames: frames[from:]})
	}
	return all, nil
}

func (h packedHour) frames() ([]autoscale.Frame, error) {
	if h.Frames == 0 {
		return nil, nil
	}
	names := slices.Sorted(maps.Keys(h.Columns))
	columns := make([][]string, len(names))
	last := make([]string, len(names))
	for n, name := range names {
		last[n] = absentField
		if columns[n] = strings.Split(h.Columns[name], "\n"); len(columns[n]) != h.Frames {
			return nil, fmt.Errorf("unpack: %d of %d frames have %s", len(columns[n]), h.Frames, name)
		}
	}
	frames := make([]autoscale.Frame, h.Frames)
	var at int64
	var object []byte
	for i := range frames {
		object = append(object[:0], '{')
		for n, name := range names {
			if value := columns[n][i]; value != "" {
				last[n] = value
			}
			value := last[n]
			if value == absentField {
				continue
			}
			if name == timeField && value[0] != '"' {
				since, err := strconv.ParseInt(value, 10, 64)
				if err != nil {
					return nil, fmt.Errorf("unpack: a time: %w", err)
				}
				at += since
				value = `"` + time.UnixMilli(at).UTC().Format(time.RFC3339Nano) + `"`
			}
			if len(object) > 1 {
				object = append(object, ',')
			}
			object = strconv.AppendQuote(object, name)
			object = append(append(object, ':'), value...)
		}
		if err := json.Unmarshal(append(object, '}'), &frames[i]); err != nil {
			return nil, fmt.Errorf("unpack frame %d: %w", i, err)
		}
	}
	return frames, nil
}
