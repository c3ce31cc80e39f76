package state

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash"
	"maps"
	"slices"
	"strconv"
	"time"
)

// Checksums maps each part of a state, by its name in a snapshot, to the checksum of its contents.
type Checksums map[string]string

// Checksums returns values that are equal on all hosts that run the same version and have applied the same
// entries. They do not depend on whether a host has restored a snapshot, or on its time zone. Events are omitted,
// because their wording depends on the version that has applied the entry.
func (c Cluster) Checksums() (Checksums, error) {
	c = c.Main().mapSpecs(func(_ string, s Spec) Spec {
		return s.mapFiles(func(f *InputFile) {
			sum := sha256.Sum256(f.Data)
			f.Data = sum[:]
		})
	})
	c.Events = Table[Event]{}
	var snapshot bytes.Buffer
	if _, err := c.WriteTo(&snapshot); err != nil {
		return nil, err
	}
	var parts map[string]json.RawMessage
	if err := json.Unmarshal(snapshot.Bytes(), &parts); err != nil {
		return nil, fmt.Errorf("checksum: %w", err)
	}
	all := Checksums{}
	for name, text := range parts {
		values := json.NewDecoder(bytes.NewReader(text))
		values.UseNumber()
		sum := sha256.New()
		count, err := hashValue(sum, values, "")
		if err != nil {
			return nil, fmt.Errorf("checksum of %s: %w", name, err)
		}
		if count > 0 {
			all[name] = hex.EncodeToString(sum.Sum(nil)[:16])
		}
	}
	return all, nil
}

// hashValue hashes each scalar of the next value with its path, and returns their number. A value that is null,
// empty or absent thus has the same hash, as it must: a snapshot does not preserve the difference.
func hashValue(sum hash.Hash, values *json.Decoder, path string) (count int, err error) {
	token, err := values.Token()
	if err != nil || token == nil {
		return 0, err
	}
	start, isNested := token.(json.Delim)
	if !isNested {
		fmt.Fprintf(sum, "%q=%q\n", path, inUTC(fmt.Sprint(token)))
		return 1, nil
	}
	for n := 0; values.More(); n++ {
		key := json.Token(strconv.Itoa(n))
		if start == '{' {
			if key, err = values.Token(); err != nil {
				return 0, err
			}
		}
		within, err := hashValue(sum, values, fmt.Sprint(path, "/", key))
		if err != nil {
			return 0, err
		}
		count += within
	}
	_, err = values.Token()
	return count, err
}

// inUTC converts a time to UTC, and returns other text unchanged.
func inUTC(text string) string {
	if at, err := time.Parse(time.RFC3339Nano, text); err == nil {
		return at.UTC().Format(time.RFC3339Nano)
	}
	return text
}

// Differences returns the sorted names of the parts that differ.
func (s Checksums) Differences(other Checksums) []string {
	all := Checksums{}
	maps.Copy(all, s)
	maps.Copy(all, other)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return s[name] == other[name] })
}
