package capture

// InventoryLister is a Database that also knows the names which the lists do not select.
type InventoryLister interface {
	// Inventory returns what the last call of Tables has found.
	Inventory() Inventory
}

// Inventory is what a catalog contains besides the entries of the selected tables.
type Inventory struct {
	// Schemas has all schemas or databases that the user can see.
	Schemas []string
	// Tables has the tables that a table list could select or exclude, at least in the selected schemas.
	Tables []TableID
	// Children has the tables that inherit from each table, directly or not, in order. Partitions are not children.
	Children map[TableID][]TableID
}
