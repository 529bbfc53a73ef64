package controlplane

// ClearDeletedSources is the part of Discover that ends notices about deleted sources.
var ClearDeletedSources = (*Connectors).clearDeletedSources
