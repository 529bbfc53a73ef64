// Package eventmodel defines the format and the rules of event stores: the event and its record, the aggregate that results
// from events, and the model, which turns commands into events and events into rows. Everything is a pure function of
// its arguments, without clock, broker or disk.
//
// Key types: Event, Aggregate, Command, Model, Refused.
package eventmodel
