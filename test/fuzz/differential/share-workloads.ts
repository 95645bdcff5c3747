import type { RequestOf } from '../../../src/protocol/api.ts'
import { defaultShareFetchRequest } from '../../../src/protocol/generated/index.ts'
import { batchOf, produce } from '../../support/clients/kafka-request-helpers.ts'
import {
  adminActions,
  deleteGroup,
  type Member,
  nextEpoch,
  offsetActions,
  trackEpoch,
} from './common-actions.ts'
import type { Conversation, Workload } from './conversation.ts'

type Batches = RequestOf<'ShareAcknowledge'>['topics'][number]['partitions'][number]['acknowledgementBatches']
interface Range {
  readonly firstOffset: number
  readonly lastOffset: number
  readonly deliveryCount: number
}

const GAP = 0
const ACCEPT = 1
const RELEASE = 2
const REJECT = 3
const RENEW = 4

function resetOffsets(talk: Conversation, names: readonly string[], partitionIndex = 0, startOffset = 0) {
  const topics = names.map((topicName) => ({ topicName, partitions: [{ partitionIndex, startOffset }] }))
  return talk.call('AlterShareGroupOffsets', 0, { groupId: talk.groupId, topics })
}

function describeOffsets(talk: Conversation, names: readonly string[]) {
  // Leader epochs start at 1, and in Kafka at 0.
  talk.masks['leaderEpoch'] = () => ''
  const topics = talk.subsetOf(names).map((topicName) => ({ topicName, partitions: [0] }))
  const groups = [
    {
      groupId: talk.mostly(talk.groupId, 0.1, talk.name('missing')),
      topics: talk.mostly(topics, 0.5, null),
    },
  ]
  return talk.call('DescribeShareGroupOffsets', 1, { groups })
}

/** The members of a share group (KIP-932). Each subscribes to one partition, which leaves the assignor no choice. */
export const shareWorkload: Workload = async (talk) => {
  const topics = [await talk.createTopic('a', 1), await talk.createTopic('b', 1), talk.name('missing')]
  await talk.configureGroup({ 'share.assignment.interval.ms': 0, 'share.session.timeout.ms': 60_000 })
  // Otherwise, Kafka initializes the partitions in the background, and assigns them later.
  await resetOffsets(talk, topics)
  const members = ['m1', 'm2', 'm3'].map((memberId) => ({ memberId, epoch: 0 }))
  const heartbeat = async () => {
    const member = talk.random.pick(members)
    const memberEpoch = nextEpoch(talk, member)
    const response = await talk.call('ShareGroupHeartbeat', 1, {
      groupId: talk.groupId,
      memberId: member.memberId,
      memberEpoch,
      rackId: null,
      subscribedTopicNames: memberEpoch === 0 || talk.random.chance(0.2) ? [talk.random.pick(topics)] : null,
      ...talk.mostly<Partial<RequestOf<'ShareGroupHeartbeat'>>>(
        {},
        0.1,
        { groupId: '' },
        { memberId: '' },
        { memberId: 'm'.repeat(37) },
        { rackId: '' },
        { rackId: 'r' },
        { subscribedTopicNames: [] },
      ),
    })
    trackEpoch(member, response)
  }
  return [
    [50, heartbeat],
    [2, () => resetOffsets(talk, talk.subsetOf(topics))],
    ...adminActions(talk, 'ShareGroupDescribe'),
    ...offsetActions(talk, members, topics),
  ]
}

/** The offset APIs of a share group without members. */
export const shareOffsetsWorkload: Workload = async (talk) => {
  const { groupId, random } = talk
  const topics = [await talk.createTopic('a', 2), await talk.createTopic('b', 1), talk.name('missing')]
  for (const topic of topics.slice(0, 2)) await produce(talk.client, topic, batchOf(['x', 'y', 'z']))
  return [
    [6, () => resetOffsets(talk, talk.subsetOf(topics), 0, random.below(5) - 1)],
    [2, () => resetOffsets(talk, talk.subsetOf(topics), random.pick([1, 9]))],
    [8, () => describeOffsets(talk, topics)],
    [
      4,
      () =>
        talk.call('DeleteShareGroupOffsets', 0, {
          groupId: talk.mostly(groupId, 0.1, ''),
          topics: talk.subsetOf(topics).map((topicName) => ({ topicName })),
        }),
    ],
    [1, () => deleteGroup(talk)],
  ]
}

/** A share consumer of one partition. `epoch` is the next epoch of its share session. */
class ShareClient implements Member {
  readonly memberId: string
  epoch = 0
  readonly #talk: Conversation
  readonly #topic: string
  #endOffset = 0
  readonly #acquireMode: number
  readonly #held = new Set<number>()

  constructor(talk: Conversation, topic: string, memberId: string, acquireMode: number) {
    this.#acquireMode = acquireMode
    this.#talk = talk
    this.#topic = topic
    this.memberId = memberId
  }

  async fetch(overrides: Partial<RequestOf<'ShareFetch'>> = {}): Promise<void> {
    const { random } = this.#talk
    // In Kafka, a release races with the fetch of the same request.
    const batches = this.#held.size > 0 && random.chance(0.3) ? this.#batches([ACCEPT, REJECT]) : []
    const request = {
      ...defaultShareFetchRequest(),
      ...this.#header(batches),
      maxRecords: 1 + random.below(9),
      // With larger ranges or mixed modes, Kafka rounds a redelivery up to more than one batch.
      batchSize: 1,
      shareAcquireMode: this.#acquireMode,
      ...overrides,
    }
    const { errorCode, responses } = await this.#talk.call('ShareFetch', 2, request)
    for (const { firstOffset, lastOffset } of responses[0]?.partitions[0]?.acquiredRecords ?? [])
      for (let offset = firstOffset; offset <= lastOffset; offset++) this.#held.add(offset)
    this.#endOffset = Math.max(this.#endOffset, Math.max(...this.#held) + 1)
    await this.#advance(request.shareSessionEpoch, errorCode)
  }

  async acknowledge(): Promise<void> {
    if (this.#held.size === 0 && this.#talk.random.chance(0.8)) return await this.fetch()
    const isRenewAck = this.#talk.random.chance(0.1)
    const request = {
      ...this.#header(
        this.#batches(isRenewAck ? [RENEW, ACCEPT] : [GAP, ACCEPT, REJECT, RELEASE, RELEASE, RELEASE]),
      ),
      isRenewAck,
    }
    const { errorCode } = await this.#talk.call('ShareAcknowledge', 2, request)
    await this.#advance(request.shareSessionEpoch, errorCode)
  }

  #header(acknowledgementBatches: Batches) {
    const talk = this.#talk
    return {
      groupId: talk.groupId,
      memberId: this.memberId,
      shareSessionEpoch: talk.mostly(this.epoch, 0.08, 0, -1, this.epoch + 1),
      topics: [
        { topicId: talk.idOf(this.#topic), partitions: [{ partitionIndex: 0, acknowledgementBatches }] },
      ],
    }
  }

  #batches(types: readonly number[]): Batches {
    const talk = this.#talk
    const { random } = talk
    const held = [...this.#held].sort((a, b) => a - b)
    const stray = talk.mostly(random.below(this.#endOffset), 0.2, 9000)
    const firstOffset = talk.mostly(held[0], 0.3, ...held, stray) ?? stray
    const offsets = [firstOffset]
    while (this.#held.has(firstOffset + offsets.length) && random.chance(0.85))
      offsets.push(firstOffset + offsets.length)
    const acknowledgeTypes = talk.mostly([firstOffset], 0.4, offsets).map(() => random.pick(types))
    const batch = { firstOffset, lastOffset: offsets.at(-1)!, acknowledgeTypes }
    if (random.chance(0.1))
      return [
        {
          ...batch,
          ...random.pick([
            { lastOffset: firstOffset - 1 },
            { lastOffset: held.length > 0 ? 9999 : firstOffset },
            { acknowledgeTypes: [] },
            { acknowledgeTypes: [9] },
            { acknowledgeTypes: [RENEW] },
          ]),
        },
      ]
    for (const offset of offsets) this.#held.delete(offset)
    return [batch]
  }

  async #advance(sentEpoch: number, errorCode: number): Promise<void> {
    if (errorCode !== 0) return
    this.epoch = sentEpoch + 1
    if (sentEpoch !== -1) return
    this.#held.clear()
    await this.#talk.settle()
  }
}

function mergeRanges(ranges: readonly Range[]): string {
  const merged: Range[] = []
  for (const range of ranges) {
    const last = merged.at(-1)
    const isAdjacent =
      last?.lastOffset === range.firstOffset - 1 && last.deliveryCount === range.deliveryCount
    merged.push(isAdjacent ? { ...merged.pop()!, lastOffset: range.lastOffset } : range)
  }
  return merged.map((range) => `${range.firstOffset}-${range.lastOffset}x${range.deliveryCount}`).join()
}

/** Share sessions that fetch and acknowledge the records of one partition. */
export const deliveryWorkload: Workload = async (talk) => {
  const { random } = talk
  const topic = await talk.createTopic('a', 1)
  await talk.configureGroup({
    'share.record.lock.duration.ms': 60_000,
    'share.delivery.count.limit': random.pick([2, 3, 10]),
  })
  await resetOffsets(talk, [topic])
  // Kafka's start offset trails the acknowledgements, so only the lag is compared.
  Object.assign(talk.masks, { acquiredRecords: mergeRanges, startOffset: () => '' })
  const append = async () => {
    const values = Array.from({ length: 1 + random.below(6) }, () => 'v')
    const { baseOffset } = await produce(talk.client, topic, batchOf(values))
    talk.exchanges.push({ request: `Produce ${values.length} records`, response: String(baseOffset) })
  }
  const acquireMode = random.below(2)
  const clients = ['m1', 'm2'].map((memberId) => new ShareClient(talk, topic, memberId, acquireMode))
  await append()
  // The first fetch waits until the broker has loaded the share-partition.
  await clients[0]!.fetch({ shareSessionEpoch: 0, maxWaitMs: 30_000, minBytes: 1 })
  return [
    [2, append],
    [6, () => random.pick(clients).fetch()],
    [10, () => random.pick(clients).acknowledge()],
    [1, () => describeOffsets(talk, [topic])],
  ]
}
