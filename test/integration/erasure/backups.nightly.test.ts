import { expect, it } from 'vitest'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { DirectoryStore } from '../../../src/storage/objects/directory-store.ts'
import { untilErased } from '../../support/fixtures/erasure.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { MemoryStandby } from '../../support/fixtures/memory-standby.ts'
import { startServiceCluster } from '../../support/fixtures/service-erasure.ts'
import { filesWithMarker } from '../../support/runtime/find-marker.ts'

const MARKER = 'x-personal-data'
const markedFiles = (disk: MemoryFileSystem) => filesWithMarker(disk, '/data', MARKER)

it('leaves deleted service state out of the repository and the standby, and keeps live state', async () => {
  const { fixture, call } = await startServiceCluster(1)
  const { cluster, running } = fixture
  const disk = new MemoryFileSystem()
  const backups = new MemoryBackups(new DirectoryStore('/data', disk, systemEnvironment))
  const standby = new MemoryStandby(backups.repository)
  await call('PUT', 'queues/q', {})
  const add = (payload: string) => call<{ id: string }>('POST', 'queues/q/jobs', { payload })
  const deleted = await add(MARKER)
  const live = await add('live')
  const old = await cluster.done(backups.takeFrom(running[0]!.broker))
  await standby.catchUp()
  expect(await markedFiles(standby.disk)).toHaveLength(1)
  await call('POST', `queues/q/jobs/${deleted.id}/cancel`, {})
  await call('DELETE', `queues/q/jobs/${deleted.id}`)
  const erasures = await running[0]!.broker.broker.erasures.load()
  const erasure = await cluster.done(erasures.prepareServices())
  await cluster.done(erasures.submit(erasure, 'User:test'))
  await untilErased(fixture, erasure.id)
  await cluster.done(backups.takeFrom(running[0]!.broker))
  await backups.repository.delete([old], () => true)
  await standby.catchUp()
  expect([...(await markedFiles(disk)), ...(await markedFiles(standby.disk))]).toEqual([])
  await standby.promote()
  await fixture.stop(running[0]!)
  await fixture.join({}, standby.disk)
  expect(await call('GET', `queues/q/jobs/${live.id}`)).toMatchObject({ payload: 'live' })
})
