import type { IncomingResponseOf, OutgoingRequestOf } from '../../src/protocol/api.ts'
import { type ClusterClient, nullIfUnanswered } from './cluster-client.ts'
import { Violation } from './violation.ts'

const STRANGER_PAUSE_MS_MAX = 1_000

/** The offsets that a group may be told. */
interface Expected {
  /** The least of them, but for `late`. */
  readonly committed: number
  /** Commits without an answer that have not been seen: each may still be on its way, and be made behind later ones. */
  readonly late: ReadonlySet<number>
}

/**
 * Commits ever larger offsets for a group, and reads them: what was committed is never gone, nor less. `stranger` asks every broker,
 * since one that was the coordinator may believe that it still is.
 */
export async function commitOffsets(
  client: ClusterClient,
  stranger: ClusterClient,
  topic: string,
  groupId: string,
  { pauseMs, isOver }: { readonly pauseMs: number; readonly isOver: () => boolean },
): Promise<void> {
  let committed = -1
  let offset = 0
  const late = new Set<number>()
  const judge = (found: number | null, expected: Expected): void => {
    if (found === null || expected.late.has(found) || (found >= expected.committed && found <= offset)) return
    throw new Violation(`${groupId}: offset ${expected.committed} was committed, and ${found} is told`)
  }
  const askOver = async (host: string): Promise<void> => {
    while (!isOver()) {
      await stranger.process.sleep(STRANGER_PAUSE_MS_MAX * stranger.process.random())
      const expected = { committed, late: new Set(late) }
      const answer = await stranger
        .call(host, 'OffsetFetch', 7, fetchOf(topic, groupId))
        .catch(nullIfUnanswered)
      judge(offsetIn(answer).offset, expected)
    }
  }
  const commit = async (): Promise<void> => {
    for (; !isOver(); offset++) {
      await client.process.sleep(pauseMs * 2 * client.process.random())
      const isDone = await isCommitted(client, topic, groupId, offset)
      if (isDone === null) late.add(offset)
      if (isDone === true) committed = offset
      const found = await committedOffset(client, topic, groupId)
      judge(found, { committed, late })
      committed = found ?? committed
      late.delete(committed)
    }
  }
  await Promise.all([commit(), ...stranger.hosts.map(askOver)])
}

/** Commits an offset for partition 0 once. Returns null if the request was sent and got no response. */
export async function isCommitted(
  client: ClusterClient,
  topic: string,
  groupId: string,
  committedOffset: number,
): Promise<boolean | null> {
  const partition = { partitionIndex: 0, committedOffset, committedLeaderEpoch: -1, committedMetadata: '' }
  const answer = await client
    .callCoordinator(groupId, 0, 'OffsetCommit', 8, {
      ...{ groupId, generationIdOrMemberEpoch: -1, memberId: '', groupInstanceId: null, retentionTimeMs: -1 },
      topics: [{ name: topic, topicId: '' as never, partitions: [partition] }],
    })
    .catch((error) => nullIfUnanswered(error) ?? ('unanswered' as const))
  if (answer === 'unanswered') return null
  const errorCode = answer?.topics[0]?.partitions[0]?.errorCode ?? -1
  client.isElsewhere(groupId, errorCode)
  return errorCode === 0
}

/** Fetches the committed offset of partition 0 once. Returns -1 if there is none, and null on an error. */
export async function committedOffset(
  client: ClusterClient,
  topic: string,
  groupId: string,
): Promise<number | null> {
  const answer = await client
    .callCoordinator(groupId, 0, 'OffsetFetch', 7, fetchOf(topic, groupId))
    .catch(nullIfUnanswered)
  const { errorCode, offset } = offsetIn(answer)
  client.isElsewhere(groupId, errorCode)
  return offset
}

function fetchOf(topic: string, groupId: string): OutgoingRequestOf<'OffsetFetch'> {
  return { groupId, topics: [{ name: topic, partitionIndexes: [0] }], groups: [], requireStable: true }
}

function offsetIn(answer: IncomingResponseOf<'OffsetFetch'> | null): {
  errorCode: number
  offset: number | null
} {
  const partition = answer?.topics[0]?.partitions[0]
  const errorCode = answer?.errorCode || (partition?.errorCode ?? -1)
  return { errorCode, offset: errorCode === 0 ? partition!.committedOffset : null }
}
