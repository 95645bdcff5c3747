/** The cumulative connection and byte counters of one listener, for metrics. */
export class TrafficCounters {
  /** The number of accepted connections. */
  acceptedCount = 0
  /** The number of rejected connections, by reason. */
  readonly rejected = new Map<string, number>()
  /** The bytes of complete requests, including their size prefixes. */
  receivedBytes = 0
  /** The bytes of responses queued for sending. */
  sentBytes = 0
}
