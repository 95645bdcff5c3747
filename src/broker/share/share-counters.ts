/** The share group activity of one broker, for its metrics. Exists before the delivery code is loaded. */
export class ShareCounters {
  sessions = 0
  partitions = 0
  lockedRecords = 0
  deliveredRecords = 0
  redeliveredRecords = 0
  expiredRecords = 0
  deadLetters = 0
  failedWrites = 0
  /** The number of acknowledged records, indexed by the protocol's acknowledge type. */
  readonly acknowledgedRecords = [0, 0, 0, 0, 0]
}
