import { expect, it, onTestFinished, vi } from 'vitest'
import { openView } from '../../../src/backup/recover/backup-view.ts'
import { archiveStateNames } from '../../../src/broker/archive/archive-state.ts'
import { erasuresOf, requireValidErasures } from '../../../src/broker/erasure/stored-erasure.ts'
import { ClusterEntryType, InvalidEntryError } from '../../../src/broker/metadata/cluster-entry.ts'
import { alterEntry, removeEntry } from '../../../src/broker/metadata/cluster-entry-writes.ts'
import type { MetadataNode } from '../../../src/broker/metadata/metadata-node.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { OUTAGE } from '../../support/fakes/faulty-store.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'
import { ArchiveFixture } from '../../support/fixtures/archive-fixture.ts'
import { pendingCopies, requestErasure, untilErased } from '../../support/fixtures/erasure.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'

const ID = 'f'.repeat(24)
const GARBAGE = [{ name: '0', operation: 'set', value: '{"from":"another release"}' }] as const

/** Stores an invalid value through the metadata log, as a controller without validation would. */
async function forge({ metadata }: { metadata: MetadataNode }, name: string): Promise<void> {
  const spy = vi.spyOn(ClusterEntryType.prototype, 'hasName').mockReturnValue(false)
  await alterEntry(metadata, name, GARBAGE, false).finally(() => spy.mockRestore())
}

async function startTiered() {
  const fixture = await ArchiveFixture.start()
  await fixture.createTopic()
  await fixture.archive('a', 'x')
  const { context } = await fixture.running[0]!.broker.broker.erasures.load()
  return { fixture, cluster: fixture.cluster, context, name: archiveStateNames(context.metadata.image)[0]! }
}

it('rejects a write of an invalid value to any type of entry', async () => {
  const { cluster, context, name } = await startTiered()
  for (const each of [name, `erasure:${ID}`, 'fence', 'lineage'])
    await expect(cluster.done(alterEntry(context.metadata, each, GARBAGE, false))).rejects.toThrow('schema')
})

it('reports an invalid request until an operator discards it, and continues with other requests', async () => {
  const api = await AdminApi.start()
  onTestFinished(() => api.stop())
  const cli = async (line: string) => {
    const http = line.includes('health') ? '' : ` --http ${api.httpUrl}`
    const { exitCode, out, notes } = await runCli(api.brokers[0]!.port, line + http)
    return `${exitCode}: ${out}${notes.join('\n')}`
  }
  await api.call('POST', '/v1/topics', { name: 't' })
  await forge((await api.brokers[0]!.broker.erasures.load()).context, `erasure:${ID}`)
  for (const line of ['cluster health', 'erase list', `erase describe ${ID}`])
    expect(await cli(line)).toMatch(new RegExp(`^[1-9]: (?=.*invalid).*erasure:${ID}`, 's'))
  expect(await (await fetch(`${api.httpUrl}/metrics`)).text()).toMatch(
    /millrace_erasure_open_requests 1\n.*millrace_erasure_oldest_open_seconds \d{10}/s,
  )
  const [, valid] = /erasure (\w+): completed/.exec(await cli('erase --key k --allow-empty --yes --wait'))!
  expect(await cli(`cluster discard-entry erasure:${valid} --yes`)).toMatch(/no invalid entry/)
  expect(await cli(`cluster discard-entry erasure:${ID}`)).toMatch(/^2: .*--yes/)
  expect(await cli(`cluster discard-entry erasure:${ID} --yes`)).toMatch(/^0: /)
  expect(await cli('cluster health')).toMatch(/^0: /)
  expect(await cli('erase list')).toContain(valid)
})

it('completes other requests when an open one becomes invalid', async () => {
  const { fixture, cluster, context } = await startTiered()
  fixture.store.fault = OUTAGE
  const damaged = await requestErasure(fixture, ['a'])
  const valid = await requestErasure(fixture, ['x'])
  await cluster.pass(3_000)
  await cluster.done(forge(context, `erasure:${damaged}`))
  fixture.store.fault = null
  await untilErased(fixture, valid)
})

it('does not recover a partition without its archived records because its state is invalid', async () => {
  const { fixture, cluster, context, name } = await startTiered()
  await cluster.done(forge(context, name))
  const backups = new MemoryBackups()
  const backup = await cluster.done(backups.takeFrom(fixture.running[0]!.broker))
  const { topicId } = backup.partitions.find(({ topic }) => topic === 't')!
  const open = (skipsMissing: boolean) =>
    openView({ topic: 't', store: backups.store, archive: null, skipsMissing }, backup, topicId, false)
  await expect(open(false)).rejects.toThrow(/archive state of t \[0\] in backup 1 is invalid/)
  const { partitions } = await open(true)
  expect(partitions[0]!.archived?.source).toEqual({ kind: 'archive', from: 0, to: 2, index: null })
})

it('does not record an invalid request as done in a backup', async () => {
  const { fixture, cluster, context } = await startTiered()
  const id = await requestErasure(fixture, ['x'])
  await untilErased(fixture, id)
  requireValidErasures(context.metadata.image)
  await cluster.done(forge(context, `erasure:${id}`))
  for (const read of [requireValidErasures, erasuresOf])
    expect(() => read(context.metadata.image)).toThrow(InvalidEntryError)
  const backups = new MemoryBackups()
  const backUp = () => cluster.done(backups.takeFrom(fixture.running[0]!.broker))
  await expect(backUp()).rejects.toThrow(`'erasure:${id}' in the cluster metadata is invalid`)
  await cluster.done(removeEntry(context.metadata, `erasure:${id}`))
  await backUp()
})

it('reads nothing from the archive with an invalid request, and continues to serve local records', async () => {
  const { fixture, cluster, context } = await startTiered()
  await fixture.alter({ 'local.retention.bytes': '-2' })
  expect(await fixture.read()).toEqual(['a', 'x'])
  await cluster.done(forge(context, `erasure:${ID}`))
  for (const value of ['b', 'c']) await fixture.write(value)
  await cluster.pass(5_000)
  expect([await fixture.read(), await fixture.read(2)]).toEqual([['KAFKA_STORAGE_ERROR'], ['b', 'c']])
  expect(await fixture.offset(0)).toBe('KAFKA_STORAGE_ERROR')
  expect(fixture.running[0]!.lines.join('\n')).toMatch(/failed to read from the archive.*is invalid/)
  await cluster.done(removeEntry(context.metadata, `erasure:${ID}`))
  await fixture.eventually(() => fixture.read(), ['a', 'x', 'b', 'c'])
})

it('neither reads, uploads, deletes nor counts as erased with an invalid archive state', async () => {
  const { fixture, cluster, context, name } = await startTiered()
  const keys = await fixture.store.recordKeys()
  await cluster.done(forge(context, name))
  const forged = context.metadata.image.clusterState.get(name)
  await fixture.write('b')
  await fixture.write('c')
  const id = await requestErasure(fixture, ['x'])
  await cluster.pass(30_000)
  expect([await fixture.read(), await fixture.read(2)]).toEqual([['KAFKA_STORAGE_ERROR'], ['b', 'c']])
  expect(await fixture.deleteRecords(3)).toBeTypeOf('string')
  expect(await pendingCopies(fixture, id)).toContain('archive null')
  await fixture.deleteTopic()
  await cluster.pass(30_000)
  await fixture.eventually(() => pendingCopies(fixture, id), ['archive null'])
  await cluster.pass(5_000)
  expect(await pendingCopies(fixture, id)).toEqual(['archive null'])
  expect(await fixture.store.recordKeys()).toEqual(keys)
  expect(context.metadata.image.clusterState.get(name)).toBe(forged)
  await cluster.done(removeEntry(context.metadata, name))
  await untilErased(fixture, id)
})

it('archives the local records again after an invalid state was discarded', async () => {
  const { fixture, cluster, context, name } = await startTiered()
  await cluster.done(forge(context, name))
  await fixture.write('b')
  await cluster.done(removeEntry(context.metadata, name))
  await fixture.untilArchived()
  expect(await fixture.read(2)).toEqual(['b'])
})

it('rejects writes with an invalid fence, until the cluster is unfenced', async () => {
  const api = await AdminApi.start()
  onTestFinished(() => api.stop())
  await forge((await api.brokers[0]!.broker.erasures.load()).context, 'fence')
  expect((await api.call('GET', '/v1/cluster/fence')).body).toMatchObject({ fenced: true, confirmed: false })
  expect((await api.call('DELETE', '/v1/cluster/fence')).body).toMatchObject({ fenced: false })
})
