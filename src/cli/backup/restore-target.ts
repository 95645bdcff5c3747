import { resolve } from 'node:path'
import type { RestoreResult, RestoreTarget } from '../../backup/restore/restore.ts'
import { silentLogger } from '../../base/logger.ts'
import { loadCompression } from '../../protocol/compression.ts'
import { nodeFileSystem } from '../../storage/files/node-file-system.ts'
import type { CommandContext } from '../common/command-context.ts'
import { type DataKeyOptions, fileSystemForRestore } from '../common/data-key.ts'
import { formatBytes, formatCount } from '../common/io/format-quantities.ts'
import type { Io } from '../common/io/io.ts'
import { formatPartialWarning } from './backup-format.ts'

/** Prepares this process to restore into the `--data` directory. */
export async function restoreTarget(io: Io, data: string, options: DataKeyOptions): Promise<RestoreTarget> {
  await loadCompression()
  return {
    path: resolve(data),
    fileSystem: await fileSystemForRestore(io, nodeFileSystem, resolve(data), options),
    environment: io.environment,
    logger: silentLogger,
    processId: process.pid,
  }
}

/** Prints the result of a restore or promotion that began at the monotonic time `startMs`. */
export async function reportRestore(
  { io, json, output }: CommandContext,
  path: string,
  restored: RestoreResult,
  startMs: number,
  needsArchive: boolean,
  { dataKeyFile, dataKeyCommand }: DataKeyOptions,
): Promise<void> {
  const { backup, nodeId, clusterId, isSecured, topicCount, partitionCount, byteLength } = restored
  const createdAt = new Date(backup.takenAtMs).toISOString()
  const warning = formatPartialWarning(backup)
  if (warning !== null) io.log(warning)
  if (restored.recordingError !== null)
    io.log(
      `could not record this restore in the repository (${restored.recordingError}), so a later restore from it can issue lower fencing tokens than this cluster; allow writes to restores/`,
    )
  if (restored.skippedErasures > 0)
    io.log(
      "too many erasure requests to repeat: the topics are free of their records, but the services' logs may not be; submit the requests since this backup again",
    )
  const seconds = (io.environment.monotonicMs() - startMs) / 1_000
  if (json) {
    const counts = { topics: topicCount, partitions: partitionCount, bytes: byteLength, seconds }
    const { sequence, behindCount: behindPartitions, behind } = backup
    const source = { backup: sequence, createdAt, final: restored.isFinal }
    return output.json({ ...source, clusterId, data: path, ...counts, behindPartitions, behind })
  }
  io.log(
    `restored the backup from ${createdAt} as new cluster ${clusterId}: ${formatCount(topicCount, 'topic')}, ${formatBytes(byteLength)} in ${seconds.toFixed(1)} s`,
  )
  const flags = [
    isSecured && '--config FILE',
    nodeId !== 1 && `--set node.id=${nodeId}`,
    needsArchive && '--set remote.storage.url=URL',
    dataKeyFile !== undefined && `--set log.encryption.key.file=${resolve(dataKeyFile)}`,
    // The command line can contain a secret.
    dataKeyCommand !== undefined && '--set log.encryption.key.command=COMMAND',
  ].filter((flag) => flag !== false)
  io.log(`start the broker with: millrace start ${['--data', path, ...flags].join(' ')}`)
  io.log(
    'if the original broker used --config or --set, add them too: a backup does not contain the settings that enable TLS, authentication, ACLs and encryption at rest',
  )
}
