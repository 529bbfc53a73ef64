package capture

import "context"

// ViewLister is a Database that can print the definitions of its views.
type ViewLister interface {
	// Views returns all views and materialized views, except those of the system and of extensions. It changes nothing.
	Views(ctx context.Context) (Views, error)
}

// Views are the views of a database.
type Views struct {
	All []View
	// Domains has the base type of each domain, by the domain's name as the definitions print it.
	Domains map[string]string
	// Parents has the tables from which others inherit, and whether one of those may have rows. Partitioned tables are not among them.
	Parents map[TableID]bool
}

// View is a view or a materialized view.
type View struct {
	Schema, Name string
	Materialized bool
	// Definition is its SELECT, in which every table, and every function and type that is not built in, has its schema before it.
	Definition string
	Columns    []ViewColumn
}

// ViewColumn is a column of a view, with its type as the database prints it.
type ViewColumn struct{ Name, Type string }

// ViewPlan says how a view can be kept as a gold table, or why it cannot.
type ViewPlan struct {
	// View is SCHEMA.NAME.
	View         string `json:"view"`
	Materialized bool   `json:"materialized"`
	// Problem says why the view cannot be kept. If it is set, the fields after it are empty.
	Problem string `json:"problem,omitempty"`
	// Connector and Config are the name and the configuration of the connector that keeps the view, and Table is its path in the lake.
	Connector string            `json:"connector,omitempty"`
	Config    map[string]string `json:"config,omitempty"`
	Table     string            `json:"table,omitempty"`
	// Exists reports whether that connector has been created.
	Exists bool `json:"exists,omitempty"`
	// Needs has the views that it reads. They come before it in a list of plans.
	Needs []string `json:"needs,omitempty"`
	// Warnings has a sentence for each thing that a person should know about the table, such as a part of its query that is expensive.
	Warnings []string `json:"warnings,omitempty"`
}
