import { readConsumerProtocolSubscription } from '../../../../protocol/generated/consumer-protocol.ts'
import { MalformedError, Reader } from '../../../../protocol/reader.ts'
import { readVersionPrefix } from '../../../../protocol/version-prefix.ts'

/** The protocol type of consumer groups, the only type whose member metadata the coordinator parses. */
export const CONSUMER_PROTOCOL_TYPE = 'consumer'

/**
 * The subscription version that introduced the topic list. Later versions only append fields (KIP-429,
 * KIP-792, KIP-881).
 */
const TOPICS_VERSION = 0
/**
 * The maximum number of topics parsed from one subscription: twice the default partition limit of a broker.
 */
const TOPICS_PER_MEMBER_MAX = 20_000

/**
 * Returns the topics in a consumer's subscription metadata, or null if it is malformed or lists too many
 * topics. Always parses version 0, because some clients declare a later version but omit its fields. Kafka
 * 4.3 does the same, even for negative versions.
 */
export function parseSubscribedTopics(metadata: Buffer): readonly string[] | null {
  try {
    readVersionPrefix(metadata)
    const reader = new Reader(metadata, 2).limit(TOPICS_PER_MEMBER_MAX, 0)
    return readConsumerProtocolSubscription(reader, TOPICS_VERSION).topics
  } catch (error) {
    if (error instanceof MalformedError) return null
    throw error
  }
}
