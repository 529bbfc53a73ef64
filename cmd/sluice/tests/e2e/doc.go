// Package e2e has the tests that run the real binary like its users do: processes, REST, a broker, a lake on disk. The
// rest of the product does not import it, and it calls only what reads the lake (delta), to check the results.
//
// The broker is kfake in `make test`, and a real one if SLUICE_KAFKA_LIBS names the jars of Apache Kafka.
package e2e
