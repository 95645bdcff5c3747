import type { IncomingResponseOf, OutgoingRequestOf } from '../../../src/protocol/api.ts'
import { type ClusterClient, nullIfNoResponse } from './cluster-client.ts'
import { Violation } from './violation.ts'

const OBSERVER_PAUSE_MS_MAX = 1_000

/** The offsets that OffsetFetch may return. */
interface Expected {
  /** The lowest valid offset, except for those in `late`. */
  readonly committed: number
  /** Commits that got no response and were not observed yet. Each may still be applied after later ones. */
  readonly late: ReadonlySet<number>
}

/**
 * Commits increasing offsets and checks that they are never lost or rolled back. `observer` polls every
 * broker, because a deposed coordinator may still consider itself active.
 */
export async function commitOffsets(
  client: ClusterClient,
  observer: ClusterClient,
  topic: string,
  groupId: string,
  { pauseMs, isFinished }: { readonly pauseMs: number; readonly isFinished: () => boolean },
): Promise<void> {
  let committed = -1
  let offset = 0
  const late = new Set<number>()
  const check = (found: number | null, expected: Expected): void => {
    if (found === null || expected.late.has(found) || (found >= expected.committed && found <= offset)) return
    throw new Violation(`${groupId}: offset ${expected.committed} was committed, but ${found} was fetched`)
  }
  const pollBroker = async (host: string): Promise<void> => {
    while (!isFinished()) {
      await observer.process.sleep(OBSERVER_PAUSE_MS_MAX * observer.process.random())
      const expected = { committed, late: new Set(late) }
      const response = await observer
        .call(host, 'OffsetFetch', 7, offsetFetchRequest(topic, groupId))
        .catch(nullIfNoResponse)
      check(offsetIn(response).offset, expected)
    }
  }
  const commit = async (): Promise<void> => {
    for (; !isFinished(); offset++) {
      await client.process.sleep(pauseMs * 2 * client.process.random())
      const isDone = await tryCommitOffset(client, topic, groupId, offset)
      if (isDone === null) late.add(offset)
      if (isDone === true) committed = offset
      const found = await committedOffset(client, topic, groupId)
      check(found, { committed, late })
      committed = found ?? committed
      late.delete(committed)
    }
  }
  await Promise.all([commit(), ...observer.hosts.map(pollBroker)])
}

/** Commits an offset for partition 0 once. Returns null if the request was sent and got no response. */
export async function tryCommitOffset(
  client: ClusterClient,
  topic: string,
  groupId: string,
  committedOffset: number,
): Promise<boolean | null> {
  const partition = { partitionIndex: 0, committedOffset, committedLeaderEpoch: -1, committedMetadata: '' }
  const response = await client
    .callCoordinator(groupId, 0, 'OffsetCommit', 8, {
      groupId,
      generationIdOrMemberEpoch: -1,
      memberId: '',
      groupInstanceId: null,
      retentionTimeMs: -1,
      topics: [{ name: topic, topicId: '' as never, partitions: [partition] }],
    })
    .catch((error) => nullIfNoResponse(error) ?? ('unanswered' as const))
  if (response === 'unanswered') return null
  const errorCode = response?.topics[0]?.partitions[0]?.errorCode ?? -1
  client.handleCoordinatorError(groupId, errorCode)
  return errorCode === 0
}

/** Fetches the committed offset of partition 0 once. Returns -1 if there is none, and null on an error. */
export async function committedOffset(
  client: ClusterClient,
  topic: string,
  groupId: string,
): Promise<number | null> {
  const response = await client
    .callCoordinator(groupId, 0, 'OffsetFetch', 7, offsetFetchRequest(topic, groupId))
    .catch(nullIfNoResponse)
  const { errorCode, offset } = offsetIn(response)
  client.handleCoordinatorError(groupId, errorCode)
  return offset
}

function offsetFetchRequest(topic: string, groupId: string): OutgoingRequestOf<'OffsetFetch'> {
  return { groupId, topics: [{ name: topic, partitionIndexes: [0] }], groups: [], requireStable: true }
}

function offsetIn(response: IncomingResponseOf<'OffsetFetch'> | null): {
  errorCode: number
  offset: number | null
} {
  const partition = response?.topics[0]?.partitions[0]
  const errorCode = response?.errorCode || (partition?.errorCode ?? -1)
  return { errorCode, offset: errorCode === 0 ? partition!.committedOffset : null }
}
