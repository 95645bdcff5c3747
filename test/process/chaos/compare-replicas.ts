import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { BATCH_HEADER_BYTES, batchBaseOffset, batchNextOffset } from '../../../src/protocol/record-batch.ts'
import { openEncryptedDirectory } from '../../../src/storage/encryption/encrypted-directory.ts'
import { readKeys } from '../../../src/storage/encryption/key-source.ts'
import type { FileSystem } from '../../../src/storage/files/file-system.ts'
import { nodeFileSystem } from '../../../src/storage/files/node-file-system.ts'
import { dumpBatches } from '../../../src/storage/inspection/batch-dump.ts'
import { type Violation, Violations } from '../crash/violations.ts'

type ReplicaRule =
  /** Two replicas have different batches at an offset, or one is missing a batch. */
  'replicas-differ' | 'replica-corrupt'

/**
 * Compares the on-disk replicas of a topic after the brokers have stopped. Batch headers are enough, because
 * they contain the CRC, the offset and the leader epoch.
 */
export async function compareReplicas(
  dataDirectories: readonly string[],
  topic: string,
  partitions: number,
  keyFile: string | undefined,
): Promise<Violation<ReplicaRule>[]> {
  const violations = new Violations<ReplicaRule>()
  for (let partition = 0; partition < partitions; partition++) {
    const name = `${topic}-${partition}`
    const replicas = await Promise.all(
      dataDirectories.map(async (directory) =>
        headersOf(await fileSystemOf(directory, keyFile), join(directory, name), violations),
      ),
    )
    const offsets = new Set(replicas.flatMap((replica) => [...replica.keys()]))
    for (const offset of offsets) {
      const headers = replicas.map((replica) => replica.get(offset) ?? 'nothing')
      if (new Set(headers).size > 1)
        violations.report('replicas-differ', `${name}, ${offset}: ${headers.join(' ')}`)
    }
  }
  return violations.list()
}

async function fileSystemOf(directory: string, keyFile: string | undefined): Promise<FileSystem> {
  if (keyFile === undefined) return nodeFileSystem
  const keys = await readKeys(nodeFileSystem, { file: keyFile })
  return (await openEncryptedDirectory(nodeFileSystem, directory, keys, randomBytes)).fileSystem
}

async function headersOf(
  fileSystem: FileSystem,
  directory: string,
  violations: Violations<ReplicaRule>,
): Promise<Map<number, string>> {
  const headers = new Map<number, string>()
  let expectedOffset = 0
  for (const name of (await fileSystem.list(directory)).filter((each) => each.endsWith('.log'))) {
    const file = await fileSystem.open(join(directory, name), 'read')
    const batches = dumpBatches(file)
    for (;;) {
      const { done, value } = await batches.next()
      if (done === true) {
        if (value !== null)
          violations.report('replica-corrupt', `${name} at ${value.filePosition}: ${value.message}`)
        break
      }
      const { buffer, position, isValid } = value
      const offset = batchBaseOffset(buffer, position)
      if (!isValid || offset !== expectedOffset)
        violations.report('replica-corrupt', `${join(directory, name)}, offset ${offset}`)
      expectedOffset = batchNextOffset(buffer, position)
      headers.set(offset, buffer.toString('hex', position, position + BATCH_HEADER_BYTES))
    }
    await file.close()
  }
  return headers
}
