// Package s3test tests the stores on real servers: the contract (storetest), and commits of many processes to one Delta
// table. The servers are MinIO, versitygw, emulators of Google Cloud Storage and Azure, and the local disk. The package
// contains only tests.
//
// SLUICE_MINIO, SLUICE_VERSITYGW, SLUICE_FAKE_GCS and SLUICE_AZURITE name the servers (.ci/stack/install minio
// versitygw fake-gcs azurite); without them their tests are skipped. SLUICE_TEST_COMMITS is the number of commits that
// each of the eight processes makes. The default is 20; .ci/real uses 200, and 40 with the emulators.
package s3test
