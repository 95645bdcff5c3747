// Preloaded, because a lazy import would take real time.
import '../../../src/broker/erasure/erasures.ts'
import { expect, it, onTestFinished, vi } from 'vitest'
import { uuidToString } from '../../../src/base/uuid.ts'
import { LinkQueries, mirrorReportsOf } from '../../../src/broker/erasure/link-queries.ts'
import { deferredErasuresOf, erasuresOf } from '../../../src/broker/erasure/stored-erasure.ts'
import { ERASURE_COMPLETION, ERASURE_ENTRY_PREFIX } from '../../../src/broker/metadata/erasures.ts'
import type { Link } from '../../../src/model/broker/link.ts'
import { loadCodecIfNeeded } from '../../../src/protocol/compression.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { batchesOf, LINK_NAME } from '../../support/fixtures/mirror-control.ts'
import { filesWithMarker } from '../../support/runtime/find-marker.ts'
import { ensureTopic } from '../cluster/cluster-state.ts'
import { sendBatch } from '../cluster/producers.ts'
import { LinkSimulation, type Region } from './link-simulation.ts'

const MARKER = 'x-personal-data'

const imageOf = ({ hosts }: Region) => hosts[0]!.broker!.mirrors.dependencies.metadata.image
const reportsOn = (region: Region, id: string) =>
  mirrorReportsOf(imageOf(region), id)
    .map(({ state }) => state)
    .join()
const markedFiles = ({ hosts }: Region) =>
  filesWithMarker(
    hosts[0]!.broker!.erasures.loaded!.context.fileSystem,
    hosts[0]!.broker!.erasures.loaded!.context.directory.path,
    MARKER,
  )

class Scene extends LinkSimulation {
  /** Writes one batch. The key of a value is its first letter. */
  async write(region: Region, values: readonly string[], topic = 't'): Promise<void> {
    const timestamp = region.client.process.wallMs()
    const records = values.map((value) => ({
      timestamp,
      key: Buffer.from(value[0]!),
      value: Buffer.from(value),
    }))
    while (
      (await sendBatch(region.client, { topic, partition: 0 }, encodeBatch({ records })))?.errorCode !== 0
    ) {
      region.client.invalidateMetadata(topic)
      await this.sleep(100)
    }
  }

  async erase(region: Region, names = ['t']): Promise<string> {
    const erasures = await region.hosts[0]!.broker!.erasures.load()
    const erasure = await erasures.prepare(
      names.map((name) => imageOf(region).topics.get(name)!),
      [Buffer.from('x')],
    )
    await erasures.submit(erasure, 'User:test')
    return erasure.id
  }

  async until(condition: () => unknown): Promise<void> {
    while (!condition()) await this.sleep(200)
  }

  untilErased(region: Region, count = 1): Promise<void> {
    return this.until(
      () => erasuresOf(imageOf(region)).filter(({ completion }) => completion).length === count,
    )
  }

  untilMirrored(endOffset: number, region = this.west, topic = 't') {
    return region.control.until(
      topic,
      (status) => status.state === 'mirroring' && status.endOffset === endOffset,
    )
  }

  /** Any change of a link makes it compare the logs again. */
  link(fields: Partial<Link> = {}): Promise<void> {
    return this.west.linkTo(this.east, { topics: ['t'], ...fields })
  }

  async has(region: Region, value: string): Promise<boolean> {
    return Buffer.concat(await batchesOf(region.leader('t')!.log)).includes(value)
  }
}

function scenario(title: string, steps: (scene: Scene) => Promise<void>): void {
  it(title, async () => {
    await loadCodecIfNeeded('zstd')
    const scene = new Scene(1, 1)
    await scene.run(async () => {
      await scene.startAll()
      await ensureTopic(scene.east.client, 't', { partitions: 1 })
      await scene.write(scene.east, ['a', MARKER])
      await scene.link()
      await scene.untilMirrored(2)
      await steps(scene)
    })
  }, 60_000)
}

scenario('copies a request once, also for a later topic, and reports to the source', async (scene) => {
  const { east, west } = scene
  await ensureTopic(east.client, 'u', { partitions: 1 })
  await scene.write(east, [MARKER, 'b'], 'u')
  const id = await scene.erase(east, ['t', 'u'])
  await scene.write(east, ['x-later'])
  await scene.until(() => reportsOn(east, id) === 'pending')
  await scene.until(() => reportsOn(east, id) === 'done')
  expect([await markedFiles(west), await scene.has(west, 'x-later')]).toEqual([[], true])
  await scene.link({ topics: ['*'] })
  await scene.untilErased(west, 2)
  await scene.sleep(11_000)
  const copies = erasuresOf(imageOf(west)).map(({ id, topics }) => [
    id.slice(0, 16),
    topics.map(({ name }) => name),
  ])
  expect(copies).toEqual([
    [id.slice(0, 16), ['t']],
    [id.slice(0, 16), ['u']],
  ])
})

scenario('evicts an old copy for a new request, and does not copy it again', async (scene) => {
  const { east, west } = scene
  const first = await scene.erase(east)
  await scene.until(() => reportsOn(east, first) === 'done')
  const { metadata } = west.hosts[0]!.broker!.erasures.loaded!.context
  // The copy becomes old, and fills the link's share.
  const [copy] = erasuresOf(imageOf(west))
  const completion = JSON.stringify({ completedMs: 0, removedDisks: [] })
  const changes = [{ name: ERASURE_COMPLETION, operation: 'set', value: completion }] as const
  const alterations = [
    { resource: 'cluster', name: ERASURE_ENTRY_PREFIX + copy!.id, replace: false, changes },
  ] as const
  await metadata.submit({ kind: 'alter-configs', alterations, validateOnly: false })
  Object.assign(erasuresOf(imageOf(west))[0]!, { salt: ' '.repeat(4 * 1024 * 1024), kind: 'services' })
  const second = await scene.erase(east)
  await scene.until(() => reportsOn(east, second) === 'done')
  await scene.sleep(11_000)
  expect(erasuresOf(imageOf(west)).map(({ id }) => id.slice(0, 16))).toEqual([second.slice(0, 16)])
})

scenario('defers a request while the mirror lags, and limits it at a promotion', async (scene) => {
  const { east, west } = scene
  await scene.erase(east)
  const { describe } = LinkQueries.prototype
  // The source claims more records and partitions than the mirror ever gets.
  const spy = vi.spyOn(LinkQueries.prototype, 'describe').mockImplementation(function (
    this: LinkQueries,
    ...args
  ) {
    const response = describe.apply(this, args)
    return { ...response, topics: [{ ...response.topics[0]!, endOffsets: [1_000, 1_000] }] }
  })
  onTestFinished(() => spy.mockRestore())
  await scene.until(() => deferredErasuresOf(imageOf(west), LINK_NAME).length === 1)
  await scene.sleep(6_000)
  expect(erasuresOf(imageOf(west))).toEqual([])
  scene.network.block('west1', 'east1')
  await scene.link({ isPromoted: true })
  await scene.write(west, ['x-own'])
  await scene.untilErased(west)
  expect(erasuresOf(imageOf(west))[0]!.topics[0]!.endOffsets).toEqual([2, 0])
  expect([await markedFiles(west), await scene.has(west, 'x-own')]).toEqual([[], true])
})

for (const side of ['east', 'west'] as const)
  for (const last of [[MARKER], [MARKER, 'b']])
    scenario(`continues after ${side} has erased from the last batch ${last}`, async (scene) => {
      await scene.write(scene.east, last)
      await scene.untilMirrored(2 + last.length)
      await scene.link({ isPaused: true })
      await scene.erase(scene[side])
      await scene.untilErased(scene[side])
      expect(await markedFiles(scene[side])).toEqual([])
      await scene.link()
      await scene.untilMirrored(2 + last.length)
      await scene.write(scene.east, ['c'])
      await scene.untilMirrored(3 + last.length)
    })

scenario('fails back after the promoted cluster has erased the last batch', async (scene) => {
  const { east, west } = scene
  await scene.write(east, [MARKER])
  await scene.untilMirrored(3)
  await scene.link({ isPromoted: true })
  await scene.write(west, ['b'])
  await scene.erase(west)
  await scene.untilErased(west)
  await east.linkTo(west)
  await east.control.attach('t', uuidToString(imageOf(west).topics.get('t')!.id))
  await scene.untilMirrored(4, east)
  await scene.untilErased(east)
  expect(await markedFiles(east)).toEqual([])
})

scenario('passes a tail that the source has erased before it was mirrored', async (scene) => {
  await scene.link({ isPaused: true })
  await scene.west.control.until('t', ({ state }) => state === 'paused')
  await scene.write(scene.east, [MARKER])
  await scene.erase(scene.east)
  await scene.untilErased(scene.east)
  await scene.link()
  await scene.untilErased(scene.west)
  expect(await markedFiles(scene.west)).toEqual([])
})
