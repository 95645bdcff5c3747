import { selectTopics } from '../../../../src/broker/erasure/erasure-preview.ts'
import { erasureOf, erasuresOf } from '../../../../src/broker/erasure/stored-erasure.ts'
import { Violation } from '../../cluster/violation.ts'
import type { Region } from '../../links/link-simulation.ts'
import { recordsOf } from './checks.ts'
import { KEYS } from './clients.ts'
import type { Pair } from './pair.ts'

/** Resolves to the erasure component of a broker with current metadata. */
async function erasuresIn(pair: Pair, region: Region) {
  const erasures = await pair.pick(region.hosts).broker?.erasures.load()
  if (!erasures || !(await erasures.context.metadata.barrier.pass()))
    throw new Error('there is no controller')
  return erasures
}

/** Erases a key from all topics of the source. The request stays open during the next operations. */
export async function erase(pair: Pair): Promise<void> {
  const key = pair.pick(KEYS)
  const erasure = await pair.persist('prepare an erasure', async () => {
    const erasures = await erasuresIn(pair, pair.source)
    const { metadata, environment } = erasures.context
    return erasures.prepare((await selectTopics(metadata, environment, () => true)).covered, [
      Buffer.from(key),
    ])
  })
  pair.log(`source: erase ${key} with request ${erasure.id}`)
  // The mirror can have values that the source has compacted away.
  for (const { name, endOffsets } of erasure.topics)
    for (const [partition, end] of endOffsets.entries())
      for (const replica of [pair.source, pair.mirror].flatMap((region) => region.replicas(name, partition)))
        for (const record of await recordsOf(replica)) {
          if (record.key !== key || record.offset >= end) continue
          pair.erasable.add(record.id)
          if (record.value !== null) pair.erased.add(record.id)
        }
  await pair.persist('submit an erasure', async () => {
    const erasures = await erasuresIn(pair, pair.source)
    if (erasureOf(erasures.context.metadata.image, erasure.id) === null)
      await erasures.submit(erasure, 'User:operator')
  })
}

/** Waits until a cluster has completed all its requests. No replica may then have an erased record. */
export async function checkErased(pair: Pair, region: Region): Promise<void> {
  await pair.eventually(async () => {
    const erasures = await pair.attempt(erasuresIn(pair, region))
    if (erasures instanceof Error) return erasures.message
    const [open] = erasuresOf(erasures.context.metadata.image, true)
    return open === undefined ? null : `the erasure ${open.id} does not complete`
  })
  if (pair.erased.size === 0) return
  for (const { topic, partition } of pair.addresses)
    for (const replica of region.replicas(topic, partition))
      for (const { id } of await recordsOf(replica))
        if (pair.erased.has(id))
          throw new Violation(`all erasure requests are complete, but a replica has ${id}`)
}
