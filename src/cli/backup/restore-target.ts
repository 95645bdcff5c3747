import { resolve } from 'node:path'
import type { RestoreResult, RestoreTarget } from '../../backup/restore/restore.ts'
import { silentLogger } from '../../base/logger.ts'
import { restoredKeyspaceClock } from '../../extensions/keyspace/restored-clock.ts'
import { keyedSchedules } from '../../extensions/scheduler/keyed-schedules.ts'
import { loadCompression } from '../../protocol/compression.ts'
import { nodeFileSystem } from '../../storage/files/node-file-system.ts'
import { sanitizeForTerminal } from '../../storage/objects/object-store.ts'
import type { CommandContext } from '../common/command-context.ts'
import { type DataKeyOptions, fileSystemForRestore } from '../common/data-key.ts'
import { formatBytes, formatCount } from '../common/io/format-quantities.ts'
import type { Io } from '../common/io/io.ts'
import { toSnakeCase } from '../common/io/json-output.ts'
import { shellQuote } from '../common/shell-quote.ts'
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
    schedules: keyedSchedules,
    amendments: [restoredKeyspaceClock],
  }
}

function describeErasedSchedules(schedules: RestoreResult['erasedSchedules']): string[] {
  if (schedules === null)
    return [
      'could not read the restored schedules: check whether one of them writes a record with an erased key',
    ]
  if (schedules.length === 0) return []
  const names = schedules.map(({ name }) => shellQuote(name))
  const separator = names.some((name) => name.startsWith('-')) ? '-- ' : ''
  return [
    ...schedules.map(
      ({ name, topic, erasure }) =>
        `the restored schedule ${name} writes records to ${topic} with a key that the erasure request ${erasure} covered`,
    ),
    `to stop these records, start the broker and run: millrace schedule delete ${separator}${names.join(' ')}`,
  ]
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
      `could not record this restore in the repository (${restored.recordingError}), so a later restore from it can issue lower fencing tokens than this cluster; allow writes to restores/ and probes/`,
    )
  if (restored.skippedErasures > 0)
    io.log(
      "too many erasure requests to repeat: the topics are free of their records, but the services' logs may not be, and a link can copy them again; submit the requests since this backup again, after any link has caught up",
    )
  const { erasedSchedules } = restored
  for (const line of describeErasedSchedules(erasedSchedules)) io.log(sanitizeForTerminal(line))
  const seconds = (io.environment.monotonicMs() - startMs) / 1_000
  if (json) {
    const counts = { topics: topicCount, partitions: partitionCount, bytes: byteLength, seconds }
    const { sequence, behindCount: behindPartitions, behind } = backup
    const source = { backup: sequence, createdAt, final: restored.isFinal }
    return output.json(
      toSnakeCase({ ...source, clusterId, data: path, ...counts, behindPartitions, behind, erasedSchedules }),
    )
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
