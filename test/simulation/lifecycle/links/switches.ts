import { isError, type LinkProblem } from '../../../../src/broker/mirror/control/link-problem.ts'
import { Violation } from '../../cluster/violation.ts'
import { checkEqual, checkNames, GROUPS, offsetsOf } from './checks.ts'
import type { Clients } from './clients.ts'
import { checkErased } from './erasure.ts'
import { copyAgain, deleteMirror, removeGroup, setPaused, setThrottle, startFault } from './operations.ts'
import { LINK, type Pair } from './pair.ts'

const UNTHROTTLED = 1e9

/** Applies the guide's remedy to the partitions that have stopped. Resolves to the status from before. */
async function repairStopped(pair: Pair) {
  const status = await pair.persist('show the link', () => pair.status())
  for (const { name, partitions } of status.mirror_topics)
    for (const { partition, state, error, end_offset } of partitions) {
      if (state !== 'overtaken' && state !== 'diverged') continue
      const topic = pair.topics.get(name)!
      if (/deleted offsets/.test(error!) && end_offset! < (topic.backlogEnds[partition] ?? 0))
        throw new Violation(`the first copy of ${name}-${partition} has stopped: ${error}`)
      pair.log(`${name}-${partition} is ${state}: ${error}`)
      await copyAgain(pair, topic, partition)
    }
  return status
}

/** Ends all faults and restrictions. The link must then copy everything, with no other help than the guide's remedies. */
export async function heal(pair: Pair): Promise<void> {
  await pair.endFaults()
  await setPaused(pair, false)
  await setThrottle(pair, UNTHROTTLED)
  const ends = pair.addresses.map(({ topic, partition }) => ({
    ...{ topic, partition },
    end: pair.source.leader(topic, partition)?.replica.lastStableOffset ?? 0,
  }))
  await pair.eventually(async () => {
    checkNames(pair)
    const { mirror_topics, problems } = await repairStopped(pair)
    for (const { topic, partition, end } of ends) {
      const status = mirror_topics.find(({ name }) => name === topic)?.partitions[partition]
      if (status?.state !== 'mirroring' || status.end_offset! < end)
        return `${topic}-${partition} does not catch up: ${status?.error ?? JSON.stringify(status ?? problems)}`
    }
    return null
  })
}

/** Switches as planned, and adds the link for the way back. */
export async function promote(pair: Pair, clients: Clients): Promise<void> {
  const resume = await clients.stop()
  await pair.endFaults()
  await setPaused(pair, false)
  await setThrottle(pair, UNTHROTTLED)
  // An open request can still write tombstones, like a client of the source.
  await checkErased(pair, pair.source)
  pair.log('promote')
  if (pair.chance(0.3)) startFault(pair)
  await pair.eventually(async () => {
    const result = await pair.attempt(
      pair.onLinks((client) => client.call('promote', { name: LINK, topics: null, quietMs: 500 })),
    )
    const errors: readonly Partial<LinkProblem>[] =
      result instanceof Error ? [result] : result.filter(isError)
    if (errors.length === 0) return null
    pair.log(`the promotion waits: ${errors[0]!.name}: ${errors[0]!.message}`)
    if (!/promot/.test((await pair.persist('show the link', () => pair.status())).state)) {
      checkNames(pair)
      await repairStopped(pair)
      for (const { type, name, message } of errors) {
        if (type === 'group' && message!.includes('ahead')) await removeGroup(pair, pair.mirror, name!)
        const partition = /--partitions (\d+) --copy-again/.exec(message!)?.[1]
        if (type === 'topic' && partition) await copyAgain(pair, pair.topics.get(name!)!, Number(partition))
      }
    }
    return `the promotion does not complete: ${errors[0]!.message}`
  })
  await checkEqual(pair)
  await reverse(pair)
  await pair.persist('attach the old source', () => pair.save({}, true))
  pair.isLinked = true
  await checkErased(pair, pair.source)
  resume()
}

/** Fails over while the clients keep writing, and adds the link for the way back. */
export async function failOver(pair: Pair, clients: Clients): Promise<void> {
  // The topics that the mirror lacks would be lost as a whole.
  if (pair.addresses.some(({ topic, partition }) => pair.mirror.replicas(topic, partition).length === 0))
    return
  pair.log('fail over')
  pair.erased.clear()
  await pair.eventually(async () => {
    const result = await pair.attempt(
      pair.onLinks((client) => client.call('failover', { name: LINK, topics: null })),
    )
    return result instanceof Error || result.some(isError) ? 'the failover does not complete' : null
  })
  // No coordinator of this cluster would ever end a transaction of the source.
  for (const { topic, partition } of pair.addresses)
    await pair.eventually(async () => {
      const leader = pair.mirror.leader(topic, partition)
      const isOpen = leader !== undefined && leader.replica.lastStableOffset < leader.log.endOffset
      return isOpen ? `${topic}-${partition} has an open transaction after the failover` : null
    })
  await reverse(pair)
  const resume = await clients.stop()
  for (const topic of pair.topics.values()) await deleteMirror(pair, topic)
  await pair.persist('add the link', () => pair.save({}))
  pair.isLinked = true
  resume()
}

/** Removes the promoted link, and sends the clients to its cluster. */
async function reverse(pair: Pair): Promise<void> {
  pair.isLinked = false
  await pair.endFaults()
  await pair.persist('remove the link', () =>
    pair.onLinks(async (client, link) => link && client.call('remove', { name: LINK })),
  )
  ;[pair.source, pair.mirror] = [pair.mirror, pair.source]
  pair.log(`the source is now ${pair.source.hosts[0]!.name}`)
  pair.acknowledged = []
  pair.reservedNames.clear()
  pair.localOffsets.clear()
  for (const topic of pair.topics.values()) topic.backlogEnds = []
  for (const group of GROUPS)
    for (const text of await offsetsOf(pair, pair.mirror, group)) pair.localOffsets.add(`${group} ${text}`)
}
