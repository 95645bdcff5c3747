import { resolve } from 'node:path'
import type { Command } from 'commander'
import { restoreBackup } from '../../src/backup/restore/restore.ts'
import { silentLogger } from '../../src/base/logger.ts'
import { loadCompression } from '../../src/protocol/compression.ts'
import { nodeFileSystem } from '../../src/storage/files/node-file-system.ts'
import { type PlaceOptions, withPlace, withRepository } from '../backup-place.ts'
import { countText, toldBehind } from '../backup-told.ts'
import { CliError, EXIT_NOT_FOUND, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { parseDirectory, parseWhole } from '../parse.ts'
import { formatBytes, Progress } from '../progress.ts'
import { parseStart } from '../time.ts'
import type { Wiring } from '../wiring.ts'

interface RestoreOptions extends PlaceOptions {
  readonly data: string
  readonly until?: string
  readonly nodeId: number
}

/** `backup restore`: makes a data directory of the last backup before a time. */
async function backupRestore(
  io: Io,
  json: boolean,
  place: string,
  { data, until, nodeId, ...options }: RestoreOptions,
): Promise<number> {
  const untilMs = until === undefined ? Number.POSITIVE_INFINITY : timeOf(until, io.environment.wallMs())
  const path = resolve(data)
  const { environment } = io
  await loadCompression()
  const progress = new Progress(io, 'restore')
  const startMs = environment.monotonicMs()
  const { restored, head } = await withRepository(io, place, options, async (repository) => {
    const heads = await repository.heads((fault) => io.note(`skipped a corrupt backup: ${fault}`))
    const head = heads.filter(({ takenAtMs }) => takenAtMs <= untilMs).at(-1)
    if (head === undefined)
      throw new CliError(
        `no backup ${until === undefined ? '' : `from before --until ${until} `}found in ${place}`,
        EXIT_NOT_FOUND,
      )
    const [backup] = await repository.read([head])
    const restored = await restoreBackup({
      ...{ store: repository.store, backup: backup!, path, nodeId, fileSystem: nodeFileSystem, environment },
      logger: silentLogger,
      onProgress: (doneBytes) => progress.show(doneBytes, backup!.byteLength, formatBytes(doneBytes)),
    })
    return { restored, head }
  }).finally(() => progress.end())
  const { clusterId, isSecured, topicCount, partitionCount, byteLength } = restored
  const takenAt = new Date(head.takenAtMs).toISOString()
  const told = toldBehind(head)
  if (told !== null) io.note(told)
  const seconds = (environment.monotonicMs() - startMs) / 1_000
  if (json) {
    const counts = { topics: topicCount, partitions: partitionCount, bytes: byteLength, seconds }
    const { behindCount, behind } = head
    const shown = {
      createdAt: takenAt,
      clusterId,
      data: path,
      ...counts,
      behindPartitions: behindCount,
      behind,
    }
    await io.out(`${JSON.stringify(shown)}\n`)
    return EXIT_OK
  }
  io.note(
    `restored the backup from ${takenAt} as new cluster ${clusterId}: ${countText(topicCount, 'topic')}, ${formatBytes(byteLength)} in ${seconds.toFixed(1)} s`,
  )
  const flags = `${isSecured ? ' --config FILE' : ''}${nodeId === 1 ? '' : ` --set node.id=${nodeId}`}`
  io.note(`start the broker with: millrace start --data ${path}${flags}`)
  io.note(
    'if the original broker used --config or --set, add them too: a backup does not contain the settings that enable TLS, authentication and ACLs',
  )
  io.note(
    `if you use webhooks, first copy the original secrets.key to ${path}, or to the path in secrets.key.file if that is set`,
  )
  return EXIT_OK
}

function timeOf(text: string, nowMs: number): number {
  const position = parseStart(text, nowMs, '--until')
  if (position.kind === 'timestamp') return position.timestampMs
  throw new CliError(
    `invalid --until '${text}': expected a time (2026-01-31T12:00:00Z) or a duration before now (1h)`,
    EXIT_USAGE,
  )
}

/** The `backup restore` command. */
export function backupRestoreCommand(backup: Command, wiring: Wiring): void {
  const command = withPlace(backup.command('restore'))
    .description('restore a backup into the data directory of a new cluster')
    .requiredOption(
      '--data <directory>',
      'data directory to restore into; must be empty or not exist',
      parseDirectory,
    )
    .option(
      '--until <time>',
      'restore the last backup before this time, such as 2026-12-24T11:55Z, or 2h for two hours ago (default: the newest backup)',
    )
    .option('--node-id <id>', 'node ID of the broker that will use the data directory', parseWhole, 1)
    .action((place: string, options: RestoreOptions) =>
      wiring.local(command, (io, json) => backupRestore(io, json, place, options)),
    )
  wiring.details(
    command,
    'No broker needs to be running during a restore. The result is a cluster of one broker with a new cluster ID. Other brokers can join it with empty data directories.',
  )
  wiring.example(
    command,
    'millrace backup restore /mnt/backups/orders --data /var/lib/millrace',
    'millrace backup restore s3://backups/orders --data ./restored --until 2026-12-24T11:55Z',
  )
}
