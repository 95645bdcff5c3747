import type { IncomingResponseOf } from '../../src/protocol/api.ts'
import { ERROR_CODES, errorName } from '../../src/protocol/error-codes.ts'
import { defaultConsumerGroupHeartbeatRequest } from '../../src/protocol/generated/consumer-groups.ts'
import { percentile } from '../../test/support/checkers/statistics.ts'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import { cpuSeconds } from '../process-stats.ts'
import { findCoordinator } from './group-load.ts'
import { openAll } from './open-connections.ts'
import type { WireConnection } from './wire-connection.ts'
import type {
  ConsumerGroupsTask,
  ConsumerHeartbeatOutcome,
  ConsumerHeartbeatTask,
  ConsumerJoinOutcome,
  ConsumerJoinTask,
  LoadControl,
} from './wire-load-task-types.ts'

/** The default heartbeat interval of both brokers. The members' joins are spread over one interval. */
const INTERVAL_MS = 5_000
const REBALANCE_MS = 300_000
const RETRY_MS = 200
const POLL_MS = 5
const RETRIABLE: readonly number[] = [
  ERROR_CODES.COORDINATOR_LOAD_IN_PROGRESS,
  ERROR_CODES.COORDINATOR_NOT_AVAILABLE,
  ERROR_CODES.NOT_COORDINATOR,
]

type Response = IncomingResponseOf<'ConsumerGroupHeartbeat'>

/**
 * A consumer group member (KIP-848) that never fetches. Like the Java client, it omits unchanged fields,
 * follows the broker's heartbeat interval, and acknowledges a new assignment at once.
 */
class Member {
  epoch = 0
  /** Every partition that the member has had to revoke. */
  revoked: number[] = []
  onResponse: (ms: number, errorCode: number) => void = () => {}
  readonly #connection: WireConnection
  readonly #request: ReturnType<typeof defaultConsumerGroupHeartbeatRequest>
  #assignment: NonNullable<Response['assignment']>['topicPartitions'] = []
  #hasLeft = false

  constructor(connection: WireConnection, groupId: string, memberId: string) {
    this.#connection = connection
    this.#request = { ...defaultConsumerGroupHeartbeatRequest(), groupId, memberId }
  }

  get partitions(): readonly number[] {
    return this.#assignment[0]?.partitions ?? []
  }

  async run(topic: string): Promise<void> {
    let isFull = true
    let hasChanged = false
    while (!this.#hasLeft) {
      const sentMs = performance.now()
      const response: Response = await this.#connection.call('ConsumerGroupHeartbeat', 1, {
        ...this.#request,
        memberEpoch: this.epoch,
        topicPartitions: isFull || hasChanged ? this.#assignment : null,
        ...(isFull && { rebalanceTimeoutMs: REBALANCE_MS, subscribedTopicNames: [topic] }),
      })
      this.onResponse(performance.now() - sentMs, response.errorCode)
      isFull = response.errorCode !== 0
      if (isFull && !RETRIABLE.includes(response.errorCode))
        throw new Error(`a heartbeat failed with ${errorName(response.errorCode)}`)
      hasChanged = !isFull && this.#apply(response)
      if (!hasChanged) await sleep(isFull ? RETRY_MS : response.heartbeatIntervalMs)
    }
  }

  /** Returns whether the response has an assignment to acknowledge. */
  #apply({ memberEpoch, assignment }: Response): boolean {
    this.epoch = memberEpoch
    if (assignment === null) return false
    const before = this.partitions
    this.#assignment = assignment.topicPartitions
    const kept = new Set(this.partitions)
    this.revoked.push(...before.filter((partition) => !kept.has(partition)))
    return true
  }

  async leave(): Promise<void> {
    this.#hasLeft = true
    await this.#connection.call('ConsumerGroupHeartbeat', 1, { ...this.#request, memberEpoch: -1 })
  }
}

async function connectGroups({ port, groups, membersPerGroup }: ConsumerGroupsTask): Promise<Member[][]> {
  const connections = await openAll(port, groups * membersPerGroup)
  const prefix = uniqueName('bench')
  await findCoordinator(connections[0]!, prefix)
  return Array.from({ length: groups }, (_, group) =>
    connections
      .splice(0, membersPerGroup)
      .map((connection) => new Member(connection, `${prefix}-${group}`, crypto.randomUUID())),
  )
}

/** Starts the members, and resolves to the seconds until all groups are stable. */
async function form(groups: readonly Member[][], { topic, partitions }: ConsumerGroupsTask): Promise<number> {
  const startMs = performance.now()
  const members = groups.flat()
  for (const [index, member] of members.entries())
    setTimeout(() => member.run(topic), (INTERVAL_MS * index) / members.length)
  for (const group of groups) await untilStable(group, partitions)
  return (performance.now() - startMs) / 1000
}

/** Resolves when all members have the same epoch and some partitions, and every partition is assigned. */
async function untilStable(group: readonly Member[], partitionCount: number): Promise<void> {
  while (
    group.some(({ epoch, partitions }) => epoch !== group[0]!.epoch || partitions.length === 0) ||
    group.reduce((sum, { partitions }) => sum + partitions.length, 0) !== partitionCount
  )
    await sleep(POLL_MS)
}

/** Measures the heartbeat latency of stable consumer groups. */
export async function consumerHeartbeatLoad(
  task: ConsumerHeartbeatTask,
  control: LoadControl,
): Promise<ConsumerHeartbeatOutcome> {
  const groups = await connectGroups(task)
  await control.ready()
  const formSeconds = await form(groups, task)
  await sleep(INTERVAL_MS)
  const latencies: number[] = []
  let errors = 0
  for (const member of groups.flat())
    member.onResponse = (ms, errorCode) => {
      latencies.push(ms)
      if (errorCode !== 0) errors++
    }
  const cpuBefore = cpuSeconds(task.pid)
  await sleep(task.seconds * 1000)
  const outcome = {
    formSeconds,
    errors,
    cpuMicroseconds: ((cpuSeconds(task.pid) - cpuBefore) * 1e6) / latencies.length,
    p50: percentile(latencies, 0.5),
    p99: percentile(latencies, 0.99),
    max: percentile(latencies, 1),
  }
  // Otherwise the sessions would expire during the next measurement.
  await Promise.all(groups.flat().map((member) => member.leave()))
  return outcome
}

/** Measures the rebalance after one member joins a stable consumer group. */
export async function consumerJoinLoad(
  task: ConsumerJoinTask,
  control: LoadControl,
): Promise<ConsumerJoinOutcome> {
  const members = (await connectGroups(task)).flat()
  const newcomer = members[0]!
  await control.ready()
  const formSeconds = await form([members.slice(1)], task)
  await sleep(INTERVAL_MS * (0.5 + Math.random()))
  for (const member of members) member.revoked = []
  const latencies: number[] = []
  newcomer.onResponse = (ms) => latencies.push(ms)
  const cpuBefore = cpuSeconds(task.pid)
  const startMs = performance.now()
  void newcomer.run(task.topic)
  await untilStable(members, task.partitions)
  const outcome = {
    formSeconds,
    joinMs: latencies[0]!,
    stableSeconds: (performance.now() - startMs) / 1000,
    cpuSeconds: cpuSeconds(task.pid) - cpuBefore,
    moved: newcomer.partitions.length,
    needless: members.flatMap(({ revoked }) => revoked).length - newcomer.partitions.length,
  }
  await Promise.all(members.map((member) => member.leave()))
  return outcome
}
