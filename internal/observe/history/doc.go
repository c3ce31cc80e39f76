// Package history stores measurements and decisions, all with bounded size. In
// memory it holds an hour of per-second usage for each instance and, for each
// service, the frames that its decisions are based on and the durations of its
// latest starts. These are lost on restart. On disk it stores metrics at three
// resolutions ([Series]), the cluster's events, and two weeks of decisions with
// their complete input ([Tape]).
//
// The file formats are custom. Appending a few fixed kinds of rows and reading
// ranges by subject takes little code, whereas embeddable time series databases
// bring indexes, query engines and memory sized for millions of series.
//
// The package does not measure, decide or read a clock; every call supplies its
// own time.
package history
