package props

// This file tells which key.converter reads a binary record key.

const converters = "org.apache.kafka.connect.converters."

// integers names Kafka's serializers and converters of integers by the number of bytes that they write.
var integers = map[int]string{2: "Short", 4: "Integer", 8: "Long"}

// KeyMayBeInteger reports whether one of Kafka's serializers of integers may have written a key.
func KeyMayBeInteger(key []byte) bool { return integers[len(key)] != "" }

// KeyConverterAdvice returns the setting for a key that cannot be read, as a part of a message.
func KeyConverterAdvice(key []byte) string {
	if name := integers[len(key)]; name != "" {
		return "if keys are numbers of Kafka's " + name + "Serializer, set key.converter=" + converters + name + "Converter"
	}
	return "if keys are plain bytes, set key.converter=" + converters + "ByteArrayConverter"
}
