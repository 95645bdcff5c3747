import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { checkDirectoryFormat, encodeFormatFile } from '../../../src/storage/directory/directory-format.ts'
import type { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { seededRandom } from '../../support/data/seeded-random.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'
import { differencesIn } from './check-data-set.ts'
import { type Copy, diskWith, type Files, filesOf, loadFiles, saveFiles } from './data-set.ts'
import { checkInterruptions, filesWithWal, migrate, OLD_DATA } from './interrupted-migration.ts'
import { untilErased } from './kafka-samples.ts'
import { Site, Workspace } from './site.ts'

const { copies } = OLD_DATA
const REPOSITORY = '~/backups --key-file ~/etc/backup.key'
const KEPT = '/data/before-migration'
const isJobSegment = (path: string) => /^\/data\/__millrace_jobs.*\.log$/.test(path)

/** Runs a broker on a copy until `work` resolves. */
async function withSite(
  copy: Copy,
  work: (site: Site) => Promise<unknown>,
  disk = diskWith(copies[copy].files),
) {
  const space = new Workspace(OLD_DATA.wallMs - 60_000)
  onTestFinished(() => space.close())
  const site = await Site.start(space, disk, copies[copy].settings)
  await work(site).finally(() => site.stop())
  return { space, disk }
}

function differencesWith(copy: Copy, files: Files): Promise<string[]> {
  return differencesIn({ ...OLD_DATA, copies: { ...copies, [copy]: { ...copies[copy], files } } }, copy)
}

const produce = (site: Site, topic: string) => site.http(`POST topics/${topic}/records`, { value: 'new' })

it('continues an interrupted migration of a directory with a write-ahead log', async () => {
  expect(await checkInterruptions('killed', 61, seededRandom(1), await filesWithWal())).toEqual(
    new Set(['prepare', 'replace', null]),
  )
})

it('converts the records that only the write-ahead log has', async () => {
  const files = await filesWithWal()
  expect(Object.keys(files).filter((path) => files[path]!.includes('in-wal'))).toEqual([
    expect.stringContaining('/wal.'),
  ])
  const read = async (site: Site) =>
    expect(JSON.stringify(await site.http('GET queues/in-wal'))).toContain('"deduplication_window_ms":300000')
  await withSite('killed', read, diskWith(files))
})

it.each<[string, (disk: MemoryFileSystem) => void, RegExp]>([
  [
    'the disk is full',
    (disk) => Object.assign(disk, { capacityBytes: disk.usedBytes() + 20_000 }),
    /the disk is full/,
  ],
  ['a log has held entries', (disk) => disk.poke('/data/wal.held.3', 0, Buffer.alloc(8)), /log check/],
])('leaves a directory to the previous release if %s', async (_label, damage, message) => {
  const { files } = copies.checkpointed
  const disk = diskWith(files)
  damage(disk)
  await expect(migrate(disk, 'checkpointed')).rejects.toThrow(message)
  expect(disk.peek('/data/format-version')).toEqual(encodeFormatFile(12))
  expect(Object.keys(await filesOf(disk, '/data')).filter((path) => path.includes('migrat'))).toEqual([])
  for (const path of Object.keys(files).filter(isJobSegment)) expect(disk.peek(path)).toEqual(files[path])
  await expect(checkDirectoryFormat(disk, '/data')).rejects.toThrow('start the broker, which migrates it')
})

it.each(['killed', 'encrypted'] as const)('rolls back the copy "%s" as the guide says', async (copy) => {
  const { space, disk } = await withSite(copy, async (site) => {
    await site.http('POST queues/emails/jobs', { payload: 'new' })
    await produce(site, 'personal')
  })
  saveFiles(space.directory, await filesOf(disk, '/data'))
  const guide = readFileSync(join(packageRoot, 'docs/operations/upgrades.md'), 'utf8')
  execFileSync('sh', ['-c', /^test -f before-migration.*?(?=```)/ms.exec(guide)![0]], {
    cwd: join(space.directory, 'data'),
  })
  const files = { ...(await filesOf(disk, '/archive', '/etc')), ...loadFiles(space.directory, '/data') }
  expect(files['/data/format-version']).toEqual(encodeFormatFile(12))
  // A second migration would garble any record that is not of format 12.
  expect(await differencesWith(copy, files)).toEqual([])
})

it('completes no erasure until finalization has removed the files for a rollback', async () => {
  const { disk } = await withSite('checkpointed', async (site) => {
    const { id } = await site.http<{ id: string }>('POST erasures', { services: true, confirm: true })
    await site.space.pass(30_000)
    const { copies } = await site.http<{ copies: object[] }>(`GET erasures/${id}`)
    expect(copies).toContainEqual(expect.objectContaining({ kind: 'disk', pending: 1 }))
    await site.cli('cluster features --upgrade')
    await untilErased(site, id)
  })
  expect(await disk.stat(KEPT)).toBeNull()
})

it('adds a backup to a repository of format 12, and restores it', async () => {
  const { space } = await withSite('killed', async (site) => {
    saveFiles(site.space.directory, copies.backup.files)
    await site.cli(`backup create ${REPOSITORY}`)
  })
  const repository = loadFiles(space.directory, '/backups')
  expect(await differencesWith('backup', { ...copies.backup.files, ...repository })).toEqual([])
})

it('checks, extends and recovers from an archive of format 12', async () => {
  await withSite('killed', async (site) => {
    const { space, broker } = site
    await produce(site, 'tiered')
    const objectCount = async () => Object.keys(await filesOf(broker.fileSystem, '/archive')).length
    const before = await objectCount()
    await space.eventually('the upload', async () => (await objectCount()) > before)
    await site.cli('archive check --full')
    saveFiles(space.directory, { ...copies.backup.files, ...(await filesOf(broker.fileSystem, '/archive')) })
    await site.cli(`backup create ${REPOSITORY}`)
    await site.cli(
      `backup recover ${REPOSITORY} --archive ~/archive --archive-key-file ~/etc/archive.key --topic tiered --to copy`,
    )
    const values = await site.values('tiered')
    expect(values).toEqual(expect.arrayContaining(['first', 'last', 'new']))
    expect(await site.values('copy')).toEqual(values)
  })
})

it("keeps the receipts of an outbox's unfinished batch, and the errors of failed jobs", async () => {
  await withSite('checkpointed', async (site) => {
    expect(await site.http('POST outboxes/outbox-shop/batches/1/close', {})).toMatchObject({
      applied: ['1.7'],
    })
    await site.http('POST outboxes/outbox-other/batches/1/close', {}, {}, 404)
    expect(await site.http('GET queues/emails/jobs?error_type=Bounce')).toMatchObject({
      jobs: [{ state: 'failed' }],
    })
  })
})
