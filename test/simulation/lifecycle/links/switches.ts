import { isError, type LinkProblem } from '../../../../src/broker/mirror/control/link-problem.ts'
import { describeUnconfirmed } from '../../../../src/model/broker/write-fence.ts'
import { Violation } from '../../cluster/violation.ts'
import type { Region } from '../../links/link-simulation.ts'
import { checkEqual, checkNames, GROUPS, offsetsOf, readLeader } from './checks.ts'
import type { Clients } from './clients.ts'
import { checkErased, erase, repeatLostRequests } from './erasure.ts'
import { deleteMirror, removeGroup, setPaused, setThrottle, startFault, write } from './operations.ts'
import { LINK, type Pair } from './pair.ts'
import { divergenceCause, hasStartGap, readSides, type Stops } from './stops.ts'
import { verifyMirror, verifyPromoted } from './verify.ts'

const UNTHROTTLED = 1e9

/** Ends all faults and restrictions. The link must then copy everything, with no other help than the guide's remedies. */
export async function heal(pair: Pair, stops: Stops): Promise<void> {
  await pair.endFaults()
  await setPaused(pair, false)
  await setThrottle(pair, UNTHROTTLED)
  const ends = pair.addresses.map(({ topic, partition }) => ({
    topic,
    partition,
    end: pair.source.leader(topic, partition)?.replica.lastStableOffset ?? 0,
  }))
  await pair.eventually(async () => {
    checkNames(pair)
    await stops.repairAll()
    const { mirror_topics, problems } = await pair.persist('show the link', () => pair.status())
    for (const { topic, partition, end } of ends) {
      const status = mirror_topics.find(({ name }) => name === topic)?.partitions[partition]
      // link-failover.md: "If retention has deleted more in the old cluster", only the promotion asks for a repair.
      const isVerified = status?.is_verified || hasStartGap(pair, { topic, partition })
      if (status?.state !== 'mirroring' || status.end_offset! < end || !isVerified)
        return `${topic}-${partition} does not catch up: ${status?.error ?? JSON.stringify(status ?? problems)}`
    }
    return null
  })
}

/** Runs `cluster fence`, with or without `--allow-links`. */
export async function fence(pair: Pair, region: Region, allowsLinks: boolean): Promise<void> {
  pair.log(`${pair.roleOf(region)}: fence the cluster${allowsLinks ? ' with --allow-links' : ''}`)
  const request = { reason: allowsLinks ? 'failback' : 'switch', allowsLinks, drainsOutput: !allowsLinks }
  await pair.persist('fence a cluster', async () => {
    const outcome = await pair.onBroker(region, ({ writeFence }) => writeFence.set(request))
    const obstacle = 'rejected' in outcome ? 'there is no controller' : describeUnconfirmed(outcome)
    if (obstacle !== null) throw new Error(obstacle)
  })
}

/** Runs `cluster unfence` in a promoted cluster, if it was fenced for a failback. */
async function unfenceMirror(pair: Pair): Promise<void> {
  if (!pair.isMirrorFenced) return
  pair.log('mirror: unfence the cluster')
  await pair.persist('unfence a cluster', async () => {
    const outcome = await pair.onBroker(pair.mirror, ({ writeFence }) =>
      writeFence.remove({ keepsReplaced: true }),
    )
    if ('rejected' in outcome) throw new Error('there is no controller')
  })
  pair.isMirrorFenced = false
}

/** Switches as planned, and adds the link for the way back. Every switch but the first is thus a failback. */
export async function promote(pair: Pair, clients: Clients, stops: Stops): Promise<void> {
  const resume = await clients.stop()
  await pair.endFaults()
  await setPaused(pair, false)
  await setThrottle(pair, UNTHROTTLED)
  // An open request can still write tombstones, like a client of the source.
  await checkErased(pair, pair.source)
  await fence(pair, pair.source, false)
  if (pair.chance(0.5)) await verifyMirror(pair, stops)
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
      await stops.repairAll()
      for (const { type, name, message } of errors) {
        if (type === 'group' && message!.includes('ahead')) await removeGroup(pair, pair.mirror, name!)
        if (type === 'topic' && message!.includes('--accept-gap')) await stops.repairStartGaps(name!)
      }
    }
    return `the promotion does not complete: ${errors[0]!.message}`
  })
  await checkEqual(pair)
  if (pair.isMirrorFenced) pair.count('failback')
  await unfenceMirror(pair)
  pair.isLinked = false
  await reverse(pair)
  if (pair.chance(0.5)) await write(pair, clients, pair.pick(pair.addresses))
  if (pair.usesErasure && pair.chance(0.5)) await erase(pair)
  if (pair.chance(0.5)) await verifyPromoted(pair)
  await removeLink(pair, pair.source)
  await attach(pair)
  await checkErased(pair, pair.source)
  resume()
}

/** Fails over while the clients keep writing, and adds the link for the way back. */
export async function failOver(pair: Pair, clients: Clients): Promise<void> {
  // The topics that the mirror lacks would be lost as a whole.
  if (pair.addresses.some(({ topic, partition }) => pair.mirror.replicas(topic, partition).length === 0))
    return
  pair.erased.clear()
  await failLinkOver(pair)
  await unfenceMirror(pair)
  await removeLink(pair)
  await reverse(pair)
  await repeatLostRequests(pair)
  // Transactional producers must stop before their cluster is fenced.
  const resume = await clients.stop()
  await attach(pair)
  resume()
}

/** Runs `link failover`. */
export async function failLinkOver(pair: Pair): Promise<void> {
  pair.log('fail over')
  for (const address of pair.addresses) {
    const model = pair.modelOf(address)
    const replicas = pair.mirror.replicas(address.topic, address.partition)
    model.forkOffset = Math.min(
      model.forkOffset,
      Math.max(0, ...replicas.map(({ log }) => log.highWatermark)),
    )
  }
  pair.isLinked = false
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
}

/** Runs `link delete` for a promoted link. */
export async function removeLink(pair: Pair, region = pair.mirror): Promise<void> {
  pair.isLinked = false
  await pair.endFaults()
  await pair.persist('remove the link', () =>
    pair.onLinks(async (client, link) => link && client.call('remove', { name: LINK }), region),
  )
}

/** Sends the clients to the promoted cluster. */
function reverse(pair: Pair): Promise<void> {
  ;[pair.source, pair.mirror] = [pair.mirror, pair.source]
  pair.log(`the source is now ${pair.source.hosts[0]!.name}`)
  return followNewSource(pair)
}

/** Starts the model over with the records of another source. */
export async function followNewSource(pair: Pair): Promise<void> {
  pair.acknowledged = []
  pair.reservedNames.clear()
  pair.localOffsets.clear()
  for (const address of pair.addresses) pair.modelOf(address).onNewSource()
  for (const address of pair.addresses) {
    const model = pair.modelOf(address)
    const { leader, records } = await readLeader(pair, pair.source, address)
    model.knownStart = leader.startOffset
    for (const record of records) model.written.set(record.offset, record)
  }
  for (const group of GROUPS)
    for (const text of await offsetsOf(pair, pair.mirror, group)) pair.localOffsets.add(`${group} ${text}`)
}

/** Follows "Fail back" in docs/operations/link-failover.md up to the new link. It deletes only the topics that have diverged. */
export async function attach(pair: Pair): Promise<void> {
  await fence(pair, pair.mirror, true)
  pair.isMirrorFenced = true
  for (const address of pair.addresses) {
    const model = pair.modelOf(address)
    const replicas = pair.mirror.replicas(address.topic, address.partition)
    model.attachedEnd = Math.max(0, ...replicas.map(({ log }) => log.endOffset))
    if (model.attachedEnd <= model.forkOffset) model.forkOffset = Number.POSITIVE_INFINITY
  }
  pair.log('attach')
  await pair.eventually(async () => {
    const result = await pair.attempt(pair.save({}, true))
    if (!(result instanceof Error)) return null
    pair.log(`the command failed: ${result.message}`)
    for (const topic of pair.topics.values()) {
      if (!new RegExp(`${topic.name}: [^;]*(has diverged|the only copy)`).test(result.message)) continue
      if (!(await mayRejectAttach(pair, topic.name)))
        throw new Violation(`${topic.name} cannot be attached, without a cause: ${result.message}`)
      pair.count('rejected attach')
      await deleteMirror(pair, topic)
    }
    return `cannot attach the old source: ${result.message}`
  })
  pair.isLinked = true
}

async function mayRejectAttach(pair: Pair, topic: string): Promise<boolean> {
  for (const address of pair.addresses) {
    if (address.topic !== topic || pair.mirror.replicas(topic, address.partition).length === 0) continue
    let sides = await readSides(pair, address)
    while (sides === null) sides = await pair.sleep(500).then(() => readSides(pair, address))
    if (sides.source.startOffset > sides.mirror.log.endOffset || divergenceCause(pair, sides) !== null)
      return true
  }
  return false
}
