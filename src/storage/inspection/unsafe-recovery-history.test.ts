import { expect, it } from 'vitest'
import { readFileIfExists, replaceFileAtomically } from '../files/file-system.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'
import {
  markRecoveriesReported,
  readUnsafeRecoveries,
  recordUnsafeRecovery,
} from './unsafe-recovery-history.ts'

it.each(['[{"user":"ann"', '{"user":"ann"}', '[{"user":"ann"}]'])(
  'keeps the malformed history %s',
  async (text) => {
    const fileSystem = new MemoryFileSystem()
    await fileSystem.makeDirectory('/data')
    await replaceFileAtomically(fileSystem, '/data', 'unsafe-recoveries.json', Buffer.from(text))
    const recovery = { atMs: 0, user: 'root', partitions: [] }
    await recordUnsafeRecovery(fileSystem, '/data', recovery)
    await markRecoveriesReported(fileSystem, '/data')
    expect(await readUnsafeRecoveries(fileSystem, '/data')).toEqual([{ ...recovery, isReported: true }])
    expect(String(await readFileIfExists(fileSystem, '/data/unsafe-recoveries.json'))).toContain('ann')
  },
)
