import { expect, it } from 'vitest'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { confinedFileSystem } from '../../../src/storage/files/node-file-system.ts'
import { DirectoryStore } from '../../../src/storage/objects/directory-store.ts'
import { jsonOf, runCli } from '../../support/clients/run-cli.ts'
import { requestErasure } from '../../support/fixtures/erasure.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { startServiceCluster } from '../../support/fixtures/service-erasure.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

const KEY = 'personal-key'

it('names the restored schedules that write an erased key, but not the key', async () => {
  const { fixture, call, createTopic } = await startServiceCluster(1)
  const path = testDirectory()
  const backups = new MemoryBackups(new DirectoryStore(path, confinedFileSystem(path), systemEnvironment))
  const backUp = () => fixture.cluster.done(backups.takeFrom(fixture.running[0]!.broker))
  const put = (name: string, topic: string, key: string) =>
    call('PUT', `schedules/${name}`, { pattern: '@manually', target: { topic, key, value: 'v' } })
  for (const topic of ['t', 'uncovered']) await createTopic(topic)
  for (const name of ['stays', 'deleted-later', 'deleted', 'changed']) await put(name, 't', KEY)
  await put('changed', 't', 'another key')
  await put('other-topic', 'uncovered', KEY)
  await call('DELETE', 'schedules/deleted')
  const until = new Date((await backUp()).takenAtMs).toISOString()
  await fixture.cluster.pass(5)
  await call('DELETE', 'schedules/deleted-later')
  const erasure = await requestErasure(fixture, ['first', KEY])
  await backUp()

  const restore = (options: string) =>
    runCli(1, `backup restore ${path} --data ${testDirectory()} ${options}`)
  const { notes } = await restore(`--until ${until}`)
  expect(notes.join('\n')).toMatch(/millrace schedule delete deleted-later stays$/m)
  expect(notes.join()).not.toContain(KEY)
  expect(jsonOf(await restore('--json'))).toMatchObject([
    { erased_schedules: [{ name: 'stays', topic: 't', erasure }] },
  ])
})
