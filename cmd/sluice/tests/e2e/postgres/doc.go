// Package postgres compares the answers of the PostgreSQL dialect with those of a real PostgreSQL, which `sluice mirror` reads. Its tests
// have the build tag real, and .ci/real runs them. SLUICE_SEED and SLUICE_QUERIES select other random queries, or more of them.
package postgres
