import { selectTopics } from '../../../../src/broker/erasure/erasure-preview.ts'
import { mirrorReportsOf } from '../../../../src/broker/erasure/link-queries.ts'
import { erasureOf, erasuresOf } from '../../../../src/broker/erasure/stored-erasure.ts'
import { ORIGIN_LENGTH } from '../../../../src/broker/mirror/control/erasure-steps.ts'
import { Violation } from '../../cluster/violation.ts'
import type { Region } from '../../links/link-simulation.ts'
import { pairName } from '../feature-pairs.ts'
import { valuesIn } from '../model.ts'
import { imageOf } from '../site.ts'
import { KEYS } from './clients.ts'
import { localRecordsOf } from './model.ts'
import type { Pair } from './pair.ts'

const WATCH_MS = 250

/** Resolves to the erasure component of a broker with current metadata. */
async function erasuresIn(pair: Pair, region: Region) {
  const erasures = await pair.pick(region.hosts).broker?.erasures.load()
  if (!erasures || !(await erasures.context.metadata.barrier.pass()))
    throw new Error('there is no controller')
  return erasures
}

/** Erases a key from all topics of the source. The request stays open during the next operations. */
export async function erase(pair: Pair, key = pair.pick(KEYS)): Promise<void> {
  const written = pair.addresses.flatMap((address) => [...pair.modelOf(address).written.values()])
  const values = written.flatMap((entry) => (entry.key === key ? (entry.value ?? []) : []))
  const erasure = await pair.persist('prepare an erasure', async () => {
    const erasures = await erasuresIn(pair, pair.source)
    const { metadata, environment } = erasures.context
    const { covered, deleted } = await selectTopics(metadata, environment, () => true)
    const prepared = await erasures.prepare(covered, [Buffer.from(key)])
    return { ...prepared, topics: [...prepared.topics, ...deleted] }
  })
  pair.log(`source: erase ${key} with request ${erasure.id}`)
  pair.erasures.set(erasure.id, { key, values: new Set(values) })
  for (const { name: topic, endOffsets } of erasure.topics)
    for (const [partition, end] of endOffsets.entries()) {
      const records = [...pair.modelOf({ topic, partition }).written.values()]
      // The mirror can have values from before the last switch, and a write can still wait for its response.
      for (const region of [pair.source, pair.mirror])
        for (const replica of region.replicas(topic, partition))
          records.push(...(await localRecordsOf(replica)))
      for (const record of records) {
        if (record.key !== key || record.offset >= end) continue
        pair.erasable.add(record.id)
        if (record.value !== null) pair.erased.add(record.id)
      }
    }
  await pair.persist('submit an erasure', async () => {
    const erasures = await erasuresIn(pair, pair.source)
    if (erasureOf(erasures.context.metadata.image, erasure.id) === null)
      await erasures.submit(erasure, 'User:operator')
  })
}

/** erasure-copies.md: "Before you fail back, run the requests that only the old cluster has on the new one too." */
export async function repeatLostRequests(pair: Pair): Promise<void> {
  const { context } = await pair.persist('list the requests', () => erasuresIn(pair, pair.source))
  const origins = erasuresOf(context.metadata.image).map(({ id }) => id.slice(0, ORIGIN_LENGTH))
  for (const [id, { key }] of [...pair.erasures]) {
    if (origins.includes(id.slice(0, ORIGIN_LENGTH))) continue
    pair.erasures.delete(id)
    await erase(pair, key)
  }
}

/** Returns whether a broker of the mirror has no complete copy of a request for this key. */
export function awaitsRequest(pair: Pair, key: string): boolean {
  const ids = [...pair.erasures].flatMap(([id, request]) => (request.key === key ? id : []))
  return pair.mirror.hosts.some(({ broker }) => {
    if (broker === null) return false
    const requests = erasuresOf(broker.mirrors.dependencies.metadata.image)
    return ids.some((id) => {
      const copies = requests.filter((copy) => copy.id.startsWith(id.slice(0, ORIGIN_LENGTH)))
      return copies.length === 0 || copies.some(({ completion }) => completion === null)
    })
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
      for (const { id } of await localRecordsOf(replica))
        if (pair.erased.has(id))
          throw new Violation(`all erasure requests are complete, but a replica has ${id}`)
}

/** Returns the requests that the source reports as complete in a cluster: in itself, or, by the link's report, in the mirror. */
export function doneRequests(pair: Pair, region: Region): string[] {
  const running = ({ hosts }: Region) => hosts.find(({ broker }) => broker !== null)?.broker
  const image = running(pair.source)?.mirrors.dependencies.metadata.image
  const clusterId = running(region)?.clusterId
  if (image === undefined) return []
  return [...pair.erasures.keys()].filter((id) =>
    region === pair.source
      ? erasureOf(image, id)?.completion
      : mirrorReportsOf(image, id).some(
          (report) => report.clusterId === clusterId && report.state === 'done',
        ),
  )
}

/** Checks that no file or current object of a cluster has a value of these requests. */
export async function checkGone(pair: Pair, region: Region, requestIds: readonly string[]): Promise<void> {
  const erased = requestIds.flatMap((id) => [...pair.erasures.get(id)!.values])
  if (erased.length === 0) return
  const role = pair.roleOf(region)
  const contents: [string, Buffer | null][] = [...region.bucket!.objects]
  for (const { name, disk } of region.hosts)
    for (const [path, bytes] of await imageOf(disk)) contents.push([`${name}:${path}`, bytes])
  for (const [location, bytes] of contents) {
    const found = valuesIn(bytes === null ? [] : [bytes])
    const value = erased.find((one) => found.has(one))
    if (value !== undefined)
      throw new Violation(`an erasure is reported as done for the ${role}, which has ${value} in ${location}`)
  }
}

/** Checks each report of the link as soon as the source shows it, because an early `done` soon becomes true. */
export async function watchReports(pair: Pair): Promise<never> {
  for (let checked: string[] = []; ; await pair.sleep(WATCH_MS)) {
    const done = doneRequests(pair, pair.mirror)
    const added = done.filter((id) => !checked.includes(id))
    await checkGone(pair, pair.mirror, added)
    if (added.some((id) => pair.erasures.get(id)!.values.size > 0)) pair.count(pairName('links', 'erasure'))
    checked = done
  }
}
