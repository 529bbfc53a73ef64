package fold

// A stream is a partition of one topic, within which offsets order the changes. The low PartitionBits of Stamp.Part identify it. They are
// either the plain partition, or a flag, the number of the topic among those of its table, and the partition.
const (
	numberedTopic  = 1 << (PartitionBits - 1)
	topicShift     = 10
	topicPartition = 1<<topicShift - 1
	topicNumbers   = numberedTopic >> topicShift
)

// Stream returns the stream of a partition of a table's n-th topic. That of topic 0 is the partition itself, and so is that of a
// partition which leaves no room for the number. Numbers repeat after 512 topics.
func Stream(n int, partition int32) uint32 {
	if n == 0 || partition > topicPartition {
		return uint32(partition) & PartitionMask
	}
	return numberedTopic | uint32(n%topicNumbers)<<topicShift | uint32(partition)
}

// Stream returns the stream of the change.
func (s Stamp) Stream() uint32 { return s.Part & PartitionMask }

// InStream returns s with another stream.
func (s Stamp) InStream(stream uint32) Stamp {
	s.Part = s.Part&^PartitionMask | stream
	return s
}

// Partition returns the Kafka partition of the change.
func (s Stamp) Partition() int32 { return int32(s.Stream() &^ s.topic()) }

// topic returns the bits of the stream that identify its topic. They are 0 if the stream is a plain partition.
func (s Stamp) topic() uint32 {
	if s.Part&numberedTopic == 0 {
		return 0
	}
	return s.Stream() &^ topicPartition
}
