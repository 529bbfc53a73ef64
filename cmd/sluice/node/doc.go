// Package node assembles a node: it turns settings into a running member of a cluster. Only here do api, worker and
// coordinator meet, and the package has the adapters between their interfaces. What a connector writes and does is up to its
// class, which the node asks through controlplane.Connectors.
//
// `sluice serve`, `sluice dev` and the in-process tests of clusters all run the same Node.
package node
