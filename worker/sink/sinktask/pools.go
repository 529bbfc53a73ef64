package sinktask

import (
	"sync"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/internal/sys/resource"
)

// pools has the memory and the semaphores that the tasks of a node share, so that their limits do not grow with the number of tables (D9).
type pools struct {
	// Each of these has a share of the node's memory limit.
	chunks      *kafka.Budget    // bronze.Options.Memory
	spares      *columnar.Spares // bronze.Options.Spares and silver.Options.Spares
	BronzeReads *coldRoom        // for the changes that tables read from bronze files
	storedRows  *memshare.Pool   // silver.Options.Memory
	largeRows   *memshare.Pool   // silver.Options.Compactions
	rewrites    *memshare.Pool   // silver.Options.Rewrites

	// These are semaphores: a task sends before it begins the work, and receives afterwards.
	encoders     chan struct{} // bronze.Options.Encoders
	largeDecodes chan struct{} // bronze.Options.LargeDecodes
	vacuums      chan struct{} // one table of the node is vacuumed at a time
	Searches     chan struct{} // one table of the node searches bronze at a time
	Compactions  chan struct{} // one bronze table of the node is compacted at a time

	// These have an entry for the URL of each lake, so that an outage of one lake does not stop the others.
	turns      sync.Map // of *turns
	overdrafts sync.Map // of bronze.Options.Overdraft
}

func newPools(memoryLimit int64) pools {
	return pools{
		chunks:      kafka.NewBudget(memshare.Chunks.Of(memoryLimit)),
		spares:      columnar.NewSpares(memshare.SparePages.Of(memoryLimit)),
		BronzeReads: newColdRoom(memshare.Merge.Of(memoryLimit)),
		storedRows:  memshare.NewPool(memshare.StoredRows.Of(memoryLimit)),
		largeRows:   memshare.NewPool(memshare.Compactions.Of(memoryLimit)),
		rewrites:    memshare.NewPool(memshare.CompactionBuffers.Of(memoryLimit)),

		encoders:     make(chan struct{}, resource.Cores()),
		largeDecodes: make(chan struct{}, 1),
		vacuums:      make(chan struct{}, 1),
		Searches:     make(chan struct{}, 1),
		Compactions:  make(chan struct{}, 1),
	}
}
