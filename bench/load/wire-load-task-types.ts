import type { Compression } from '../../src/protocol/record-batch.ts'

/** Start and stop signals from the parent of a load process. */
export interface LoadControl {
  /** Reports readiness and resolves on the start signal. */
  ready(): Promise<void>
  /** Resolves on the stop signal. */
  readonly stopped: Promise<void>
}

/** Produces prebuilt batches round-robin to the partitions, one batch per request. */
export interface ProduceTask {
  readonly mode: 'produce'
  readonly port: number
  readonly topic: string
  readonly partitions: number
  readonly connections: number
  /** Requests in flight across all connections. */
  readonly inFlight: number
  readonly recordBytes: number
  readonly batchRecords: number
  /** Number of distinct keys. Default: null keys. */
  readonly keys?: number
  /**
   * Makes each record a counter increment, for topics with `counter.enable`. Values then ignore
   * `recordBytes`.
   */
  readonly adds?: 'by value' | 'by header'
  /** Number of batches to send. Default: until stopped. */
  readonly batches?: number
  /** The target produce rate. Default: as fast as possible. */
  readonly batchesPerSecond?: number
  /** Precompresses batches of text values. Default: uncompressed batches of incompressible values. */
  readonly compression?: Compression
}

export interface ProduceOutcome {
  readonly records: number
  readonly bytes: number
  readonly seconds: number
  /** Request latency in ms. */
  readonly p50: number
  readonly p99: number
}

/** Fetches raw bytes from the baseline server. */
export interface PullTask {
  readonly mode: 'pull'
  readonly port: number
  readonly inFlight: number
  readonly responseBytes: number
  /** Total bytes to read. */
  readonly bytes: number
}

export interface PullOutcome {
  readonly bytes: number
  readonly seconds: number
}

/** Fetches batches without decoding their records. */
export interface FetchTask {
  readonly mode: 'fetch'
  readonly port: number
  readonly topic: string
  readonly partitions: number
  readonly connections: number
  /** Single-partition fetches in flight. */
  readonly inFlight: number
  readonly partitionBytes: number
  /** Total batch bytes to read. */
  readonly bytes: number
  /** Start position of each fetcher, as a fraction of the partition's length. */
  readonly from: readonly number[]
}

export interface FetchOutcome {
  readonly records: number
  readonly bytes: number
  readonly fetches: number
  readonly seconds: number
}

/** Opens connections, sends ApiVersions and Metadata on each, and leaves them idle. */
export interface IdleTask {
  readonly mode: 'idle'
  readonly port: number
  readonly connections: number
}

export interface IdleOutcome {
  /** Connections that still responded at the end. */
  readonly held: number
  readonly refused: number
}

/** Runs group members that only send heartbeats, with one connection each. */
export interface HeartbeatTask {
  readonly mode: 'heartbeat'
  readonly port: number
  readonly groups: number
  readonly membersPerGroup: number
  readonly heartbeatMs: number
  readonly seconds: number
}

export interface HeartbeatOutcome {
  readonly members: number
  readonly joinSeconds: number
  readonly heartbeats: number
  readonly errors: number
  readonly p50: number
  readonly p99: number
  readonly max: number
}

/** Repeatedly adds one member to a group. */
export interface RebalanceTask {
  readonly mode: 'rebalance'
  readonly port: number
  readonly members: number
  readonly heartbeatMs: number
  readonly rounds: number
}

export interface RebalanceOutcome {
  /** Per round, the ms from the join that triggers the rebalance to the last assignment. */
  readonly fromTrigger: readonly number[]
  /** Time from the last member's join to the last assignment. */
  readonly fromLastJoin: readonly number[]
}

/** Runs consumer groups (KIP-848) that all subscribe to one topic, with one connection per member. */
export interface ConsumerGroupsTask {
  readonly port: number
  /** The broker's process, whose CPU time is measured. */
  readonly pid: number
  readonly topic: string
  readonly partitions: number
  readonly groups: number
  readonly membersPerGroup: number
}

/** Measures the heartbeats of stable consumer groups. */
export interface ConsumerHeartbeatTask extends ConsumerGroupsTask {
  readonly mode: 'consumer-heartbeat'
  readonly seconds: number
}

export type ConsumerHeartbeatOutcome = Readonly<
  Record<'formSeconds' | 'p50' | 'p99' | 'max' | 'errors' | 'cpuMicroseconds', number>
>

/** Measures the join of the last member of a consumer group. */
export interface ConsumerJoinTask extends ConsumerGroupsTask {
  readonly mode: 'consumer-join'
}

export type ConsumerJoinOutcome = Readonly<
  Record<'formSeconds' | 'joinMs' | 'stableSeconds' | 'moved' | 'needless' | 'cpuSeconds', number>
>

export type WireTask =
  | ProduceTask
  | FetchTask
  | PullTask
  | IdleTask
  | HeartbeatTask
  | RebalanceTask
  | ConsumerHeartbeatTask
  | ConsumerJoinTask

/** The outcome of a task. */
export type OutcomeOf<Task extends WireTask> = {
  produce: ProduceOutcome
  fetch: FetchOutcome
  pull: PullOutcome
  idle: IdleOutcome
  heartbeat: HeartbeatOutcome
  rebalance: RebalanceOutcome
  'consumer-heartbeat': ConsumerHeartbeatOutcome
  'consumer-join': ConsumerJoinOutcome
}[Task['mode']]
