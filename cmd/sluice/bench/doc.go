// Package bench measures the figures in docs/figures.md: bronze alone, a backlog into bronze and silver, appends, and freshness.
//
// Three processes take part, so that their CPU times are separate: the parent, which starts the others and prints; a
// broker (kfake, filled with the events beforehand); and a new worker for each run, whose CPU time and peak memory are
// those that the system reports for the finished process. Each run starts with an empty lake.
//
// Where delta-rs and Polars are installed, each run of the backlog is followed by one of theirs on the same events (see deltaRS).
//
// For "many" the worker is replaced by a whole node, as sluice serve runs it, and the load comes from the broker's
// process.
//
// "events" measures appends to an event store and to a table of events in PostgreSQL, with the broker and the node in
// their own processes.
package bench
