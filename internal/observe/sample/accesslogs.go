package sample

import (
	"errors"

	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// AccessLogs is a set of logs of one nginx. Each request appears in the counted
// format in at most one of them.
type AccessLogs []*AccessLog

// Read is like AccessLog.Read but sums all logs. It returns nil if none exists.
func (all AccessLogs) Read() (map[string]accesslog.Counts, error) {
	return all.ReadEach(func([]byte, accesslog.Attempt) {})
}

// ReadEach is like Read, but also calls each with every line and the line's last
// attempt, which is zero if nginx tried no instance. each must not retain the line.
func (all AccessLogs) ReadEach(each func(line []byte, last accesslog.Attempt)) (map[string]accesslog.Counts, error) {
	var sum map[string]accesslog.Counts
	var errs []error
	for _, l := range all {
		counts, err := l.read(each)
		errs = append(errs, err)
		if sum == nil {
			sum = counts
			continue
		}
		for address, c := range counts {
			whole := sum[address]
			whole.Merge(c)
			sum[address] = whole
		}
	}
	return sum, errors.Join(errs...)
}

// Close closes all logs.
func (all AccessLogs) Close() error {
	var errs []error
	for _, l := range all {
		errs = append(errs, l.Close())
	}
	return errors.Join(errs...)
}
