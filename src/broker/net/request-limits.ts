import { API_TABLE, type ApiName } from '../../protocol/api.ts'

const KIB = 1024
const MIB = 1024 * KIB

/**
 * The maximum number of array elements in one request, at all nesting levels. An element of one byte on the
 * wire can take hundreds of bytes when decoded, so the frame size limit alone does not bound memory.
 */
export const REQUEST_ELEMENTS_MAX = 100_000
/**
 * The element limit for APIs in which each element causes work or adds hundreds of response bytes, which
 * blocks the event loop.
 */
const EXPENSIVE_ELEMENTS_MAX = 20_000

/** The bytes charged to the request memory budget for each decoded array element. */
export const ELEMENT_BYTES = 128

/** A request with at most this many array elements is charged to the memory budget only for its frame. */
export const UNCHARGED_ELEMENTS_MAX = 256

/** The maximum request size of an API that carries no records. */
const DEFAULT_BYTES_MAX = 16 * MIB

/** The APIs whose requests are always small. Their size limit still allows a 32 KiB string in every field. */
const SMALL_REQUEST_APIS: readonly ApiName[] = [
  'Heartbeat',
  'EndTxn',
  'InitProducerId',
  'ListGroups',
  'ListLinkErasures',
  'ReportLinkErasure',
  'DescribeLinkRoles',
  'RedriveDeadLetters',
  'ListTopicServices',
]
const SMALL_BYTES_MAX = 256 * KIB

const EXPENSIVE_APIS: readonly ApiName[] = [
  'Produce',
  'Fetch',
  'ListOffsets',
  'OffsetCommit',
  'OffsetFetch',
  'OffsetForLeaderEpoch',
  'DeleteRecords',
  'AddPartitionsToTxn',
  'TxnOffsetCommit',
  'OffsetDelete',
  'AlterReplicaLogDirs',
  'DescribeShareGroupOffsets',
  'AlterShareGroupOffsets',
  'DeleteShareGroupOffsets',
  'DescribeProducers',
  'WriteTxnMarkers',
  'DescribeTransactions',
  'FindCoordinator',
  'DescribeGroups',
  'DeleteGroups',
  'ConsumerGroupDescribe',
  'ShareGroupDescribe',
  'StreamsGroupDescribe',
  'StreamsGroupHeartbeat',
  'CreateTopics',
  'CreatePartitions',
  'DeleteTopics',
  'DescribeTopicPartitions',
  'DescribeQuorum',
  'Metadata',
  'CreateAcls',
  'DeleteAcls',
  'AlterUserScramCredentials',
  'DescribeUserScramCredentials',
  'ListLinkErasures',
  'DescribeLinkErasure',
]
const expensiveApiKeys = new Set(EXPENSIVE_APIS.map((name) => API_TABLE[name].key))

const sizeLimitByApiKey: number[] = []
for (const name of SMALL_REQUEST_APIS) sizeLimitByApiKey[API_TABLE[name].key] = SMALL_BYTES_MAX
sizeLimitByApiKey[API_TABLE.ApiVersions.key] = 4 * KIB
sizeLimitByApiKey[API_TABLE.SaslHandshake.key] = 64 * KIB
sizeLimitByApiKey[API_TABLE.SaslAuthenticate.key] = 512 * KIB
sizeLimitByApiKey[API_TABLE.Produce.key] = Number.POSITIVE_INFINITY

/** Requests up to this size are read without checking the size limit of their API. */
export const UNCHECKED_BYTES_MAX = 4 * KIB

/** Returns the maximum request size of an API. socket.request.max.bytes applies in addition. */
export function requestBytesMax(apiKey: number): number {
  return sizeLimitByApiKey[apiKey] ?? DEFAULT_BYTES_MAX
}

/** Returns the maximum total number of array elements in a request of this API. */
export function requestElementsMax(apiKey: number): number {
  return expensiveApiKeys.has(apiKey) ? EXPENSIVE_ELEMENTS_MAX : REQUEST_ELEMENTS_MAX
}
