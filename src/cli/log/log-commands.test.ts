import { randomBytes } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import { FakeIo } from '../../../test/support/fakes/fake-cli-io.ts'
import { readFiles } from '../../../test/support/fixtures/read-files.ts'
import {
  append,
  appendFlushed,
  baseOffsets,
  openAsLeader,
  openDirectory,
  openTestLog,
  readAll,
} from '../../../test/support/fixtures/storage.ts'
import { groupCodec } from '../../broker/coordinator/groups/group-codec.ts'
import type { GroupEvent } from '../../broker/coordinator/groups/group-types.ts'
import { metadataEventCodec } from '../../broker/metadata/metadata-codec.ts'
import type { MetadataEvent } from '../../broker/metadata/metadata-event.ts'
import { batchBytes } from '../../protocol/record-batch.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { TERMS_SKIPPED } from '../../raft/model/unsafe-recovery-term-gap.ts'
import { encodeFormatFile } from '../../storage/directory/directory-format.ts'
import { writeFileAndSync } from '../../storage/files/file-system.ts'
import { MemoryFileSystem } from '../../storage/files/memory-file-system.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import { overlayFileSystem } from '../../storage/inspection/overlay-file-system.ts'
import { DEFAULT_LOG_CONFIG } from '../../storage/log/log-config.ts'
import { listWalFiles } from '../../storage/wal/wal-replay.ts'
import { CliError } from '../common/cli-error.ts'
import { fileSystemForInspection, fileSystemForRestore } from '../common/data-key.ts'
import { forEachProcess, logCheck, logRepair } from './log-commands.ts'
import { logDump } from './log-dump.ts'
import { predictStart } from './predict-start.ts'

const LOG = '/data/t-0/00000000000000000000.log'
const PEERS = JSON.stringify([{ id: 2, host: 'broker-2', port: 9093 }])

interface CommandResult {
  exitCode: number
  out: string
  notes: string[]
  lines: string[]
}

async function capture(action: (io: FakeIo) => Promise<number>): Promise<CommandResult> {
  const io = new FakeIo()
  const exitCode = await action(io)
  return { exitCode, out: io.outText, notes: io.notes, lines: io.outText.split('\n').slice(0, -1) }
}

const check = (fileSystem: MemoryFileSystem, path = '/data'): Promise<CommandResult> =>
  capture((io) => logCheck({ io, json: false, fileSystem }, path, {}))
const repair = (fileSystem: MemoryFileSystem, yes = false, path = '/data'): Promise<CommandResult> =>
  capture((io) => logRepair({ io, json: false, fileSystem }, path, { yes }))

/** Creates a data directory with one partition: ten batches of two records, across several segments. */
async function createDataDirectory(mode: 'closed' | 'killed'): Promise<MemoryFileSystem> {
  const config = { ...DEFAULT_LOG_CONFIG, segmentBytesMax: 700, indexIntervalBytes: 100 }
  const { fileSystem, directory, log } = await openTestLog({ config })
  for (let batch = 0; batch < 10; batch++) append(log, { records: 2, valueBytes: 40 })
  await log.flushAll()
  if (mode === 'killed') return fileSystem.kill()
  await directory.close()
  return fileSystem
}

const lastLog = async (fileSystem: MemoryFileSystem): Promise<string> => {
  const names = await fileSystem.list('/data/t-0')
  return `/data/t-0/${names.filter((name) => name.endsWith('.log')).at(-1)!}`
}

describe('log check', () => {
  it.each(['closed', 'killed'] as const)('finds no problems after the broker was %s', async (mode) => {
    const { exitCode, out } = await check(await createDataDirectory(mode))
    expect(out).toMatch(/^1 partition, \d segments, 10 batches, 20 records, .*: no problems found\n$/)
    expect(exitCode).toBe(0)
  })

  it('replays the write-ahead log after a power failure', async () => {
    const { fileSystem, log } = await openTestLog()
    for (let batch = 0; batch < 60; batch++) await appendFlushed(log)
    const { exitCode, out, notes } = await check(fileSystem.crash())
    expect(out).toContain('60 records')
    expect(notes).toEqual([expect.stringContaining('replayed its write-ahead log')])
    expect(exitCode).toBe(0)
  })

  it('reports a directory that it may not read without a stack trace', async () => {
    const fileSystem = await createDataDirectory('closed')
    fileSystem.stat = (path) => Promise.reject(new StorageError('io', path, 'EACCES: permission denied'))
    const context = { io: new FakeIo(), json: false, fileSystem }
    await expect(forEachProcess(context, '/data', logCheck, {})).rejects.toThrow(CliError)
  })

  it('explains that a replay needs disk space, and keeps the write-ahead log', async () => {
    const { fileSystem, log } = await openTestLog()
    for (let batch = 0; batch < 60; batch++) await appendFlushed(log)
    const disk = fileSystem.crash()
    disk.onOperation = ({ kind, path }) => (kind === 'write' && path === LOG ? 'no-space' : null)
    expect((await check(disk)).out).toContain('60 records')
    await expect(repair(disk, true)).rejects.toThrow('keep the wal.* files')
    expect((await check(disk.kill())).out).toContain('60 records')
  })

  it.each(['missing', 'unreadable'])(
    'fails for a write-ahead log that is %s, until the suggested repair',
    async (state) => {
      const { fileSystem: first, log } = await openTestLog()
      for (let batch = 0; batch < 60; batch++) await appendFlushed(log)
      const fileSystem = first.crash()
      const [wal] = await listWalFiles(fileSystem, '/data')
      if (state === 'missing') await fileSystem.unlink(wal!)
      let readCount = 0
      fileSystem.onOperation = ({ kind, path }) => {
        if (kind === 'open' && path === wal) readCount = 0
        return kind === 'read' && path === wal && readCount++ < 3 ? 'io' : null
      }
      await expect(check(fileSystem)).rejects.toThrow('log repair /data --accept-loss --yes')
      const io = new FakeIo()
      expect(await logRepair({ io, json: false, fileSystem }, '/data', { acceptLoss: true, yes: true })).toBe(
        0,
      )
      expect(io.outText + io.notes).toContain(
        state === 'missing' ? 'gave up: the last acknowledged records' : 'discarded: records',
      )
      expect((await openDirectory(fileSystem.crash())).get('t', 0)!.damage).toBeNull()
    },
  )

  it('lets a journal rebuild continue without a lost directory, and keeps the other records', async () => {
    const { fileSystem: first, directory, log } = await openTestLog()
    const request = { topic: 't', topicId: log.group.topicId, partition: 1, replicaId: '1', voters: ['1'] }
    const other = await directory.createPartition(request)
    for (let batch = 0; batch < 60; batch++) for (const each of [log, other]) await appendFlushed(each)
    const fileSystem = first.crash()
    await fileSystem.unlink('/data/raft.journal')
    await fileSystem.removeDirectory('/data/t-1')
    await expect(openDirectory(fileSystem)).rejects.toThrow('log repair /data --accept-loss --yes')
    const context = { io: new FakeIo(), json: false, fileSystem }
    await logRepair(context, '/data', { acceptLoss: true })
    expect(await listWalFiles(fileSystem, '/data')).toHaveLength(1)
    expect(await logRepair(context, '/data', { acceptLoss: true, yes: true })).toBe(0)
    expect(await listWalFiles(fileSystem, '/data')).toEqual([])
    expect((await openDirectory(fileSystem.crash())).get('t', 0)!.endOffset).toBe(60)
  })

  it('replays an encrypted write-ahead log', async () => {
    const io = new FakeIo()
    const disk = new MemoryFileSystem()
    const options = { dataKeyFile: '/key' }
    await writeFileAndSync(disk, '/key', Buffer.from(randomBytes(32).toString('hex')))
    const log = await openAsLeader(
      await openDirectory(await fileSystemForRestore(io, disk, '/data', options)),
    )
    for (let batch = 0; batch < 60; batch++) await appendFlushed(log)
    const fileSystem = await fileSystemForInspection(io, disk.crash(), options)
    expect(await logCheck({ io, json: false, fileSystem }, '/data', {})).toBe(0)
    expect(io.outText).toContain('60 records')
  })

  it('reports the file and position of a corrupt batch, and continues past it', async () => {
    const fileSystem = await createDataDirectory('closed')
    const second = fileSystem.peek(LOG).readInt32BE(8) + 12
    fileSystem.poke(LOG, second + 70, Buffer.from([0xff]))
    const { exitCode, lines } = await check(fileSystem)
    expect(exitCode).toBe(1)
    expect(lines).toEqual([
      `damaged: ${LOG} at byte ${second}: the batch fails its CRC check, after offset 1 (acknowledged records are missing)`,
      expect.stringMatching(/9 batches, 18 records, .*: 1 damaged$/),
    ])
  })

  it('distinguishes a torn write from corruption', async () => {
    const fileSystem = await createDataDirectory('killed')
    const path = await lastLog(fileSystem)
    const { length } = fileSystem.peek(path)
    fileSystem.poke(path, length, Buffer.alloc(30, 7))
    const { exitCode, lines } = await check(fileSystem)
    expect(exitCode).toBe(1)
    expect(lines[0]).toBe(
      `torn: ${path} at byte ${length}: the file ends in the middle of a batch: incomplete write`,
    )
  })

  it('detects missing acknowledged records', async () => {
    const fileSystem = await createDataDirectory('closed')
    const path = await lastLog(fileSystem)
    await fileSystem.unlink(path)
    const { exitCode, out } = await check(fileSystem)
    expect(exitCode).toBe(1)
    expect(out).toContain('acknowledged records are missing')
  })

  it('detects an invalid index entry and an invalid producer snapshot', async () => {
    const fileSystem = await createDataDirectory('closed')
    fileSystem.poke(LOG.replace('.log', '.index'), 4, Buffer.from([0, 0, 0, 1]))
    fileSystem.poke('/data/t-0/00000000000000000002.snapshot', 0, Buffer.from('nothing'))
    const { exitCode, out } = await check(fileSystem)
    expect(exitCode).toBe(1)
    expect(out).toContain(
      `stale: ${LOG.replace('.log', '.index')} at byte 0: an index entry points to byte 1, which is not the start of a batch`,
    )
    expect(out).toContain(
      'stale: /data/t-0/00000000000000000002.snapshot: invalid producer snapshot: truncated',
    )
  })

  it('reports a bad transaction index as torn in the active segment and stale in older ones', async () => {
    const fileSystem = await createDataDirectory('closed')
    const [first, last] = [LOG, await lastLog(fileSystem)].map((path) => path.replace('.log', '.txnindex'))
    for (const path of [first!, last!]) fileSystem.poke(path, 0, Buffer.alloc(20))
    const { lines } = await check(fileSystem)
    expect(lines).toContain(`stale: ${first} at byte 0: invalid entry in the index of aborted transactions`)
    expect(lines).toContain(`torn: ${last} at byte 0: invalid entry in the index of aborted transactions`)
  })

  it('detects a corrupt Raft journal', async () => {
    const fileSystem = await createDataDirectory('closed')
    fileSystem.poke('/data/raft.journal', 40, Buffer.from([0xff]))
    const { exitCode, out } = await check(fileSystem)
    expect(exitCode).toBe(1)
    expect(out).toMatch(/^damaged: \/data\/raft.journal at byte \d+: /m)
    const io = new FakeIo()
    await logRepair({ io, json: false, fileSystem }, '/data', {})
    expect(io.notes.join()).toContain('never with an older copy')
    expect(io.notes.join()).not.toContain('restore')
  })

  it('accepts a partition directory or a segment file, and rejects other paths', async () => {
    const fileSystem = await createDataDirectory('closed')
    expect(await check(fileSystem, '/data/t-0')).toMatchObject({ exitCode: 0 })
    expect((await check(fileSystem, LOG)).out).toContain('1 segment,')
    await expect(check(fileSystem, '/nowhere')).rejects.toMatchObject({ exitCode: 3 })
    await expect(check(fileSystem, '/data/meta.properties')).rejects.toMatchObject({ exitCode: 2 })
  })

  it('fails while a broker has locked the directory', async () => {
    const { fileSystem, directory } = await openTestLog()
    for (const attempt of [check, repair])
      await expect(attempt(fileSystem)).rejects.toThrow(/the data directory is locked: .*in use by process/)
    await directory.close()
    expect(await check(fileSystem)).toMatchObject({ exitCode: 0 })
  })

  it('supports JSON output', async () => {
    const fileSystem = await createDataDirectory('closed')
    const { lines } = await capture((io) => logCheck({ io, json: true, fileSystem }, '/data', {}))
    expect(lines.map((line) => JSON.parse(line))).toMatchObject([{ batches: 10, records: 20, ok: true }])
  })
})

describe('log repair', () => {
  it('previews a repair, applies it with --yes, and saves the truncated bytes', async () => {
    const fileSystem = await createDataDirectory('killed')
    const path = await lastLog(fileSystem)
    const { length } = fileSystem.peek(path)
    fileSystem.poke(path, length, Buffer.from('half a batch'))
    const savedPath = `${path.slice(0, -'.log'.length)}.${length}.torn`
    const truncation = `truncate ${path} at byte ${length}, saving 12 bytes of an incomplete write to ${savedPath}`
    const planned = await repair(fileSystem)
    expect(planned).toMatchObject({
      exitCode: 1,
      notes: ['dry run: pass --yes to apply these repairs to the log files'],
    })
    expect(planned.lines).toContain(`would ${truncation}`)
    expect(fileSystem.peek(path)).toHaveLength(length + 12)
    const done = await repair(fileSystem, true)
    expect(done.exitCode).toBe(0)
    expect(done.lines).toContain(`done: ${truncation}`)
    expect(fileSystem.peek(path)).toHaveLength(length)
    expect(fileSystem.peek(savedPath).toString()).toBe('half a batch')
    const log = await openAsLeader(await openDirectory(fileSystem))
    expect(log.endOffset).toBe(20)
  })

  it('rebuilds indexes and deletes invalid producer snapshots', async () => {
    const fileSystem = await createDataDirectory('closed')
    fileSystem.poke(LOG.replace('.log', '.timeindex'), 0, Buffer.alloc(12, 0x7f))
    fileSystem.poke('/data/t-0/00000000000000000900.snapshot', 0, Buffer.from('nothing'))
    expect(await repair(fileSystem, true)).toMatchObject({ exitCode: 0 })
    expect(await check(fileSystem)).toMatchObject({ exitCode: 0 })
  })

  it('loses no data after a power failure at any step', async () => {
    for (let step = 0; ; step++) {
      const before = await createDataDirectory('killed')
      const path = await lastLog(before)
      const { length } = before.peek(path)
      before.poke(path, length, Buffer.from('half a batch'))
      const start = before.operationCount
      before.onOperation = ({ index }) => (index === start + step ? 'io' : null)
      const failed = await repair(before, true).then(
        () => false,
        () => true,
      )
      before.onOperation = null
      const after = before.crash()
      const isTruncated = after.peek(path).length === length
      const savedPath = `${path.slice(0, -'.log'.length)}.${length}.torn`
      if (isTruncated) expect(after.peek(savedPath).toString()).toBe('half a batch')
      expect(await repair(after, true)).toMatchObject({ exitCode: 0 })
      expect(after.peek(path)).toHaveLength(length)
      if (!failed) break
    }
  })

  it('reports corruption without changing the file', async () => {
    const fileSystem = await createDataDirectory('closed')
    fileSystem.poke(LOG, 70, Buffer.from([0xff]))
    const before = fileSystem.peek(LOG)
    const { exitCode, notes } = await repair(fileSystem, true)
    expect(exitCode).toBe(1)
    expect(notes).toEqual([expect.stringContaining('cannot repair 1 damaged location without losing data')])
    expect(fileSystem.peek(LOG)).toEqual(before)
  })

  it('does nothing to an intact log', async () => {
    expect(await repair(await createDataDirectory('closed'), true)).toMatchObject({
      exitCode: 0,
      notes: ['nothing to repair in the log files'],
    })
  })
})

describe('after a power failure', () => {
  async function crashWithWal() {
    const { fileSystem: first, directory, log } = await openTestLog()
    const request = { topic: 't', topicId: log.group.topicId, partition: 1, replicaId: '1', voters: ['1'] }
    const other = await directory.createPartition(request)
    for (let batch = 0; batch < 40; batch++) for (const each of [log, other]) await appendFlushed(each)
    const fileSystem = first.crash()
    return { fileSystem, wal: (await listWalFiles(fileSystem, '/data'))[0]! }
  }
  const accept = (fileSystem: MemoryFileSystem, path: string, yes: boolean) =>
    capture((io) => logRepair({ io, json: false, fileSystem }, path, { acceptLoss: true, yes }))

  it('a check, a dump and a dry run work on a read-only disk', async () => {
    const { fileSystem } = await crashWithWal()
    const reads = ['open', 'read', 'list', 'stat']
    fileSystem.onOperation = ({ kind }) => (reads.includes(kind) ? null : 'io')
    expect(await check(fileSystem)).toMatchObject({ exitCode: 0, out: expect.stringContaining('80 records') })
    expect((await accept(fileSystem, '/data', false)).exitCode).toBe(0)
    expect(
      (await capture((io) => logDump({ io, json: true, fileSystem }, ['/data/t-1'], {}))).lines,
    ).toHaveLength(40)
  })

  it.each(['missing', 'truncated'])(
    'only the repair of the whole directory gives up a %s WAL',
    async (state) => {
      const { fileSystem, wal } = await crashWithWal()
      if (state === 'missing') await fileSystem.unlink(wal)
      else await writeFileAndSync(fileSystem, wal, fileSystem.peek(wal).subarray(0, 8192))
      expect((await predictStart(overlayFileSystem(fileSystem), '/data')).refusal?.message).toContain(state)
      await expect(accept(fileSystem, '/data/t-1', true)).rejects.toThrow('log repair /data --accept-loss')
      const before = await readFiles(fileSystem, '/data')
      const planned = await accept(fileSystem, '/data', false)
      expect(await readFiles(fileSystem, '/data')).toEqual(before)
      expect(planned).toMatchObject({
        exitCode: 1,
        lines: [expect.stringMatching(`^would give up: .*${wal}`)],
      })
      const done = await accept(fileSystem, '/data', true)
      expect(done.lines[0]).toBe(planned.lines[0]!.replace('would give', 'gave'))
      expect([...planned.notes, ...done.notes].join()).not.toMatch(/no effect|nothing to repair/)
    },
  )

  it('the dry run of a lossy repair also lists the truncations', async () => {
    const { fileSystem, wal } = await crashWithWal()
    await fileSystem.unlink(wal)
    await writeFileAndSync(fileSystem, LOG, Buffer.concat([fileSystem.peek(LOG), Buffer.alloc(30, 1)]))
    expect((await accept(fileSystem, '/data', false)).out).toContain(`would truncate ${LOG}`)
    expect((await accept(fileSystem, '/data', true)).out).toContain(`done: truncate ${LOG}`)
  })

  it('a check does not claim a replay if the journal is corrupt', async () => {
    const { fileSystem } = await crashWithWal()
    const journal = Buffer.from(fileSystem.peek('/data/raft.journal')).fill(0xff, 20, 24)
    await writeFileAndSync(fileSystem, '/data/raft.journal', journal)
    expect((await check(fileSystem)).notes[0]).toContain('did not replay the write-ahead log')
  })

  it.each(['.', './00000000000000000000.log'])('a check of %s in a partition finds the WAL', async (name) => {
    const { fileSystem } = await crashWithWal()
    const run = (io: FakeIo) =>
      forEachProcess({ io, json: false, fileSystem }, `/data/t-0/${name}`, logCheck, {})
    expect((await capture(run)).out).toContain('40 records')
  })

  it('reports a WAL that the rebuild of the journal would give up', async () => {
    const { fileSystem, wal } = await crashWithWal()
    for (const path of [wal, '/data/raft.journal']) await fileSystem.unlink(path)
    await expect(repair(fileSystem, true)).rejects.toThrow('log repair /data --accept-loss')
    await expect(check(fileSystem)).rejects.toThrow('gives up the last acknowledged records')
    expect((await accept(fileSystem, '/data', false)).out).toMatch(new RegExp(`^would give up: .*${wal}`))
    const done = await accept(fileSystem, '/data', true)
    expect(done.out).toMatch(/^gave up: /)
    expect(done.notes.join()).not.toContain('no effect')
  })

  it('a lossy repair of one partition leaves the others in the WAL', async () => {
    const { fileSystem, wal } = await crashWithWal()
    await fileSystem.removeDirectory('/data/t-1')
    const before = [fileSystem.peek(wal), fileSystem.peek(LOG)]
    expect((await accept(fileSystem, '/data/t-1', true)).lines[0]).toBe('discarded: records 0 to 39 of t [1]')
    expect([fileSystem.peek(wal), fileSystem.peek(LOG)]).toEqual(before)
    const { logs } = await openDirectory(fileSystem.crash())
    expect([...logs.values()]).toMatchObject(Array(2).fill({ damage: null, endOffset: 40 }))
    expect(await readAll(logs.get('t-1')!)).toHaveLength(0)
  })

  it('the repair of one partition completes a reset, and the WAL that stays does not undo it', async () => {
    const { fileSystem: first, directory, log } = await openTestLog()
    for (let batch = 0; batch < 60; batch++) await appendFlushed(log)
    directory.journal.writeClaims()
    const reset = { ref: log.group.ref, mark: log.marks.last(), startOffset: 5, keepsClaim: false }
    await directory.journal.durable(directory.journal.append({ type: 'reset', ...reset }))
    const fileSystem = first.crash()
    expect((await repair(fileSystem, true, '/data/t-0')).exitCode).toBe(0)
    expect((await openDirectory(fileSystem.crash())).get('t', 0)).toMatchObject({
      damage: null,
      endOffset: 5,
    })
  })

  it('a cluster member without its journal fails the check, and keeps its WAL', async () => {
    const { fileSystem, wal } = await crashWithWal()
    await fileSystem.unlink('/data/raft.journal')
    await writeFileAndSync(fileSystem, '/data/peer-addresses.json', Buffer.from(PEERS))
    expect((await check(fileSystem)).out).toContain('the broker cannot start: the journal file is missing')
    expect((await repair(fileSystem, true)).exitCode).toBe(1)
    await expect(accept(fileSystem, '/data', true)).rejects.toThrow('the journal file is missing')
    expect(await listWalFiles(fileSystem, '/data')).toEqual([wal])
  })
})

describe('log dump', () => {
  const dump = (
    fileSystem: MemoryFileSystem,
    path: string,
    options = {},
    json = false,
  ): Promise<CommandResult> => capture((io) => logDump({ io, json, fileSystem }, [path], options))

  it('prints batches and records starting at an offset', async () => {
    const fileSystem = await createDataDirectory('closed')
    const { lines } = await dump(fileSystem, LOG, { records: true, fromOffset: 3, batches: 1 })
    expect(lines[0]).toBe(LOG)
    expect(lines[1]).toMatch(
      /^offsets 2-3 {2}position \d+ {2}bytes \d+ {2}records 2 {2}epoch 1 {2}time 2023-.* {2}crc [0-9a-f]{8}$/,
    )
    expect(lines.slice(2)).toEqual([
      expect.stringMatching(/^ {4}offset 2 {2}time .* {2}key null {2}value (\\x02){40}$/),
      expect.stringMatching(/^ {4}offset 3 /),
    ])
    const json = await dump(fileSystem, '/data/t-0', {}, true)
    expect(json.lines.map((line) => JSON.parse(line).batch.base_offset)).toEqual([
      0, 2, 4, 6, 8, 10, 12, 14, 16, 18,
    ])
  })

  it('prints indexes, the journal and the text files', async () => {
    const fileSystem = await createDataDirectory('closed')
    expect((await dump(fileSystem, LOG.replace('.log', '.index'))).lines[1]).toMatch(
      /^offset \d+ {2}position \d+$/,
    )
    expect((await dump(fileSystem, '/data/raft.journal')).lines[1]).toMatch(
      /^lsn 1 .* type create .* topic t /,
    )
    expect((await dump(fileSystem, '/data/meta.properties')).out).toContain('node.id=1')
  })

  it('decodes the records of internal topics', async () => {
    const fileSystem = await createDataDirectory('closed')
    const event: GroupEvent = {
      kind: 'offset',
      groupId: 'g',
      topic: 't',
      partition: 3,
      committed: null,
    }
    const batch = encodeBatch({ records: [{ timestamp: 0, ...groupCodec.encode(event) }] })
    const path = '/data/__consumer_offsets-0/00000000000000000000.log'
    fileSystem.poke(path, 0, batch)
    const { lines } = await dump(fileSystem, path, { decode: true })
    const printed = { kind: 'offset', group_id: 'g', topic: 't', partition: 3, committed: null }
    expect(lines[2]).toBe(`    offset 0  ${JSON.stringify(printed)}`)
    const json = await dump(fileSystem, path, { decode: true }, true)
    expect(JSON.parse(json.lines[1]!)).toEqual({
      file: path,
      record: { offset: 0, timestamp: 0, event: printed },
    })
    expect((await dump(fileSystem, LOG, { decode: true, batches: 1 })).lines[2]).toContain('key null')
  })

  it('redacts user credentials with or without --decode', async () => {
    const fileSystem = await createDataDirectory('closed')
    const event: MetadataEvent = {
      kind: 'configs-changed',
      resource: 'access',
      name: 'user:ann',
      changes: [['SCRAM-SHA-256', '4096:keys']],
    }
    const batch = encodeBatch({ records: [{ timestamp: 0, ...metadataEventCodec.encode(event) }] })
    const path = '/data/__millrace_metadata-0/00000000000000000000.log'
    fileSystem.poke(path, 0, batch)
    const redacted = JSON.stringify({ ...event, changes: [['SCRAM-SHA-256', '(hidden)']] })
    for (const mode of [{ decode: true }, { records: true }])
      expect((await dump(fileSystem, path, mode)).lines[2]).toBe(`    offset 0  ${redacted}`)
  })

  it('marks corrupt batches and reports where a file becomes unreadable', async () => {
    const fileSystem = await createDataDirectory('closed')
    const { length } = fileSystem.peek(LOG)
    fileSystem.poke(LOG, 70, Buffer.from([0xff]))
    fileSystem.poke(LOG, length, Buffer.alloc(80, 0xff))
    const { exitCode, lines, notes } = await dump(fileSystem, LOG)
    expect(exitCode).toBe(1)
    expect(lines[1]).toMatch(/INVALID$/)
    expect(notes).toEqual([`${LOG} at byte ${length}: no record batch starts at this position`])
  })
})

describe('log repair --accept-loss', () => {
  const accept = (fileSystem: MemoryFileSystem, yes: boolean): Promise<CommandResult> =>
    capture((io) => logRepair({ io, json: false, fileSystem }, '/data/t-0', { acceptLoss: true, yes }))

  /** Returns the byte position of each batch in a segment. */
  function positionsIn(bytes: Buffer): number[] {
    const positions: number[] = []
    for (let at = 0; at < bytes.length; at += batchBytes(bytes, at)) positions.push(at)
    return positions
  }

  const corruptions: readonly [string, string[], (fileSystem: MemoryFileSystem) => Promise<unknown>][] = [
    [
      'corrupt byte',
      ['records 2 to 3'],
      async (disk) => disk.poke(LOG, positionsIn(disk.peek(LOG))[1]! + 70, Buffer.from([0xff])),
    ],
    [
      'invalid batch length',
      ['records 2 to 3'],
      async (disk) => disk.poke(LOG, positionsIn(disk.peek(LOG))[1]! + 8, Buffer.from([0x7f])),
    ],
    ['missing first segment', ['records 0 to 7'], async (disk) => disk.unlink(LOG)],
    ['missing last segment', ['records 16 to 19'], async (disk) => disk.unlink(await lastLog(disk))],
    [
      'two corrupt batches',
      ['records 0 to 1', 'records 4 to 5'],
      async (disk) => {
        const positions = positionsIn(disk.peek(LOG))
        for (const index of [0, 2]) disk.poke(LOG, positions[index]! + 70, Buffer.from([0xff]))
      },
    ],
  ]

  it.each(corruptions)(
    'reports the lost records and makes the log usable again: %s',
    async (_name, lost, damage) => {
      const fileSystem = await createDataDirectory('closed')
      await damage(fileSystem)
      const planned = await accept(fileSystem, false)
      expect(planned.lines).toEqual(lost.map((records) => `would discard: ${records} of t [0]`))
      expect(planned.exitCode).toBe(1)
      const done = await accept(fileSystem, true)
      expect(done.lines.slice(0, lost.length)).toEqual(
        lost.map((records) => `discarded: ${records} of t [0]`),
      )
      expect(done.exitCode).toBe(0)
      const directory = await openDirectory(fileSystem)
      const log = await openAsLeader(directory)
      expect([log.damage, log.endOffset]).toEqual([null, 20])
      append(log)
      await log.flushAll()
      const offsets = baseOffsets(await readAll(log))
      const discarded = lost.flatMap((records) => {
        const [from, to] = records.match(/\d+/g)!.map(Number)
        return Array.from({ length: (to! + 1 - from!) / 2 }, (_, index) => from! + 2 * index)
      })
      const all = Array.from({ length: 11 }, (_, index) => 2 * index)
      expect(offsets.filter((offset) => !discarded.includes(offset))).toEqual(
        all.filter((offset) => !discarded.includes(offset)),
      )
      await directory.close()
      expect((await accept(fileSystem, false)).notes).toContainEqual(
        expect.stringContaining('found no records to discard'),
      )
    },
  )

  it('prints one JSON line for each lost range', async () => {
    const fileSystem = await createDataDirectory('closed')
    await fileSystem.unlink(LOG)
    const { lines } = await capture((io) =>
      logRepair({ io, json: true, fileSystem }, '/data', { acceptLoss: true }),
    )
    expect(lines.map((line) => JSON.parse(line))).toEqual([
      { action: 'accept-loss', topic: 't', partition: 0, first_offset: 0, last_offset: 7, done: false },
    ])
  })

  it('must precede unsafe recovery of a log with missing records', async () => {
    const fileSystem = await createDataDirectory('closed')
    await fileSystem.unlink(LOG)
    const recover = (options: { acceptLoss?: boolean; yes?: boolean }) =>
      capture((io) =>
        logRepair({ io, json: false, fileSystem }, '/data', { removeOtherReplicas: true, ...options }),
      )
    await expect(recover({ yes: true })).rejects.toThrow("run 'millrace log repair --accept-loss' first")
    expect(await recover({ acceptLoss: true })).toMatchObject({
      exitCode: 1,
      lines: ['would discard: records 0 to 7 of t [0]'],
    })
    const { exitCode, notes } = await recover({ acceptLoss: true, yes: true })
    expect(notes).toContainEqual(expect.stringContaining('no voting replicas on other brokers'))
    expect(exitCode).toBe(0)
  })

  it.each(['corrupt batch', 'missing directory'])(
    'skips terms, so that no ID repeats: %s',
    async (damage) => {
      // After a kill, the journal does not show that the missing directory had records.
      const fileSystem = await createDataDirectory(damage === 'corrupt batch' ? 'closed' : 'killed')
      if (damage === 'corrupt batch') fileSystem.poke(LOG, 70, Buffer.from([0xff]))
      else await fileSystem.removeDirectory('/data/t-0')
      await accept(fileSystem, true)
      const { replica } = (await openDirectory(fileSystem.crash())).get('t', 0)!
      expect(replica.hardState.term).toBeGreaterThan(TERMS_SKIPPED)
    },
  )

  it('loses no further records after a power failure at any step', async () => {
    for (let step = 0; ; step += 3) {
      const before = await createDataDirectory('closed')
      before.poke(LOG, positionsIn(before.peek(LOG))[1]! + 70, Buffer.from([0xff]))
      const start = before.operationCount
      before.onOperation = ({ index }) => (index === start + step ? 'io' : null)
      await accept(before, true).catch(() => {})
      const isComplete = before.operationCount <= start + step
      const after = before.crash()
      expect(await accept(after, true)).toMatchObject({ exitCode: 0 })
      const log = await openAsLeader(await openDirectory(after))
      expect(baseOffsets(await readAll(log)).filter((offset) => offset !== 2)).toEqual([
        0, 4, 6, 8, 10, 12, 14, 16, 18,
      ])
      if (isComplete) break
    }
  })
})

it.each(['/data', '/data/t-0', LOG])(
  'does not check or repair %s in another format version',
  async (path) => {
    const fileSystem = await createDataDirectory('killed')
    await writeFileAndSync(fileSystem, '/data/format-version', encodeFormatFile(1))
    await expect(check(fileSystem, path)).rejects.toThrow(
      /has format version 1.*cannot join a cluster of that version/,
    )
    for (const options of [{}, { acceptLoss: true }, { removeOtherReplicas: true }])
      await expect(
        logRepair({ io: new FakeIo(), json: false, fileSystem }, path, { ...options, yes: true }),
      ).rejects.toThrow('has format version 1')
  },
)
