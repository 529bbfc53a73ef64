package worker

// CountPublication adds the writes of a publication in an Iceberg catalog to the requests that Stats reports for a connector.
func (r *Runtime) CountPublication(connector string, writes int64) {
	r.sinks.Bills.Of(connector).Published.Add(writes)
}
