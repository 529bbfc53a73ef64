// Package partitiontask runs the task that reads some partitions of a topic and appends them to its bronze table (package bronze).
//
// Each partition has a partitionReader, which reads Kafka or the pipe of a direct source. All tasks of a topic on a node share one
// Appender. The run that reads the topic's first partition also maintains the bronze table. Start reading at Run.
package partitiontask
