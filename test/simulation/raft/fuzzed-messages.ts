import type { RaftEntry, RaftMessage } from '../../../src/raft/messages.ts'
import type { LogPosition } from '../../../src/raft/model/log-position.ts'
import type { ReplicaId } from '../../../src/raft/model/replica-id.ts'
import type { Mark } from '../../../src/raft/model/term-marks.ts'
import type { RaftGroup } from '../../../src/raft/raft-group.ts'
import { endPosition } from '../../../src/raft/replicated-log.ts'
import type { ModelLog } from './model-log.ts'

const SENDERS: readonly ReplicaId[] = ['a', 'b', 'c', 'd', 'e', 'nobody']
const TYPES = [
  'vote-request',
  'vote-reply',
  'append',
  'heartbeat',
  'append-ack',
  'append-reject',
  'reset',
  'data-loss',
  'timeout-now',
  'stale-term',
] as const satisfies readonly RaftMessage['type'][]

interface RandomSource {
  withProbability(probability: number): boolean
  below(bound: number): number
  pick<T>(choices: readonly T[]): T
}

/** Generates a well-formed but arbitrary message, usually with the receiver's term and real log positions. */
export function fuzzedMessage(random: RandomSource, receiver: RaftGroup, log: ModelLog): RaftMessage {
  const type = random.pick(TYPES)
  const term = Math.max(0, receiver.term + random.pick([-1, 0, 0, 0, 0, 1]))
  const envelope = { from: random.pick(SENDERS), to: receiver.self, term }
  const position = randomPosition(random, receiver, log)
  switch (type) {
    case 'vote-request':
      return {
        type,
        ...envelope,
        isPreVote: random.withProbability(0.5),
        hasAllCommitted: random.withProbability(0.5),
        isInEveryQuorum: random.withProbability(0.5),
        position,
      }
    case 'vote-reply':
      return {
        type,
        ...envelope,
        isPreVote: random.withProbability(0.5),
        isGranted: random.withProbability(0.7),
        position,
      }
    case 'append':
      return {
        type,
        ...envelope,
        previous: position,
        entries: randomEntries(random, position),
        commit: randomPosition(random, receiver, log),
        startOffset: random.below(16),
      }
    case 'heartbeat':
      return { type, ...envelope, commit: position, startOffset: random.below(16) }
    case 'append-ack':
    case 'data-loss':
      return { type, ...envelope, position }
    case 'append-reject':
      return { type, ...envelope, hint: random.withProbability(0.3) ? null : position }
    case 'reset': {
      const mark = randomMark(random, position)
      return { type, ...envelope, mark, startOffset: mark.startOffset + random.below(4) }
    }
    case 'timeout-now':
    case 'stale-term':
      return { type, ...envelope }
  }
}

function randomPosition(random: RandomSource, receiver: RaftGroup, log: ModelLog): LogPosition {
  const known = random.pick([receiver.commit, endPosition(log), log.durablePosition()])
  if (random.withProbability(0.4)) return known
  const { term, minor, startOffset } = log.marks.at(random.below(log.marks.count))
  if (random.withProbability(0.5)) return { term, minor, offset: startOffset + random.below(4) }
  return { term: random.below(receiver.term + 3) - 1, minor: random.below(3), offset: random.below(20) }
}

function randomMark(random: RandomSource, { term, minor, offset }: LogPosition): Mark {
  const voters = SENDERS.filter(() => random.withProbability(0.5))
  const oldVoters = random.withProbability(0.3) ? SENDERS.filter(() => random.withProbability(0.5)) : null
  const isNext = random.withProbability(0.5)
  return {
    term: isNext ? term + 1 : term,
    minor: isNext ? 0 : minor + random.below(2),
    startOffset: offset,
    voters,
    oldVoters,
  }
}

/** Generates entries that usually continue from `previous`, because the receiver drops others immediately. */
function randomEntries(random: RandomSource, previous: LogPosition): RaftEntry[] {
  const entries: RaftEntry[] = []
  let position = previous
  for (let left = random.below(4); left > 0; left--) {
    if (random.withProbability(0.4)) {
      const mark = randomMark(random, position)
      entries.push({ type: 'mark', mark })
      position = { term: mark.term, minor: mark.minor, offset: position.offset }
      continue
    }
    const from = position.offset + (random.withProbability(0.05) ? 1 : 0)
    const to = from + 1 + random.below(3)
    const bytes = Buffer.alloc(16)
    for (const [index, value] of [-1 - random.below(100), position.term, from, to].entries())
      bytes.writeInt32LE(value, 4 * index)
    entries.push({ type: 'batches', from, to, bytes })
    position = { ...position, offset: to }
  }
  return entries
}
