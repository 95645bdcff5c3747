import { existsSync } from 'node:fs'
import type { Command } from 'commander'
import { takeBackup } from '../../src/backup/backup-run.ts'
import { unwanted } from '../../src/backup/retention.ts'
import { verify } from '../../src/backup/verify.ts'
import { type KeepOptions, keepPolicyOf, withKeepOptions } from '../backup-keep.ts'
import {
  lockStore,
  openRepository,
  type PartialOption,
  type PlaceOptions,
  parseRate,
  sourceOf,
  withPartialOption,
  withPlace,
  withRepository,
  withStore,
} from '../backup-place.ts'
import { behindNames, countText, shownBackup, toldBackup, toldBehind } from '../backup-told.ts'
import { type HttpOption, withHttpOption } from '../broker-http.ts'
import { CliError, EXIT_FAILED, EXIT_NOT_FOUND, EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { parseLength } from '../lock-http.ts'
import { formatBytes, Progress } from '../progress.ts'
import type { Session } from '../session.ts'
import { renderTable } from '../table.ts'
import type { Wiring } from '../wiring.ts'
import { backupRestoreCommand } from './backup-restore.ts'
import { backupRotateKeyCommand } from './backup-rotate-key.ts'
import { backupScheduleCommand } from './backup-schedule.ts'

interface CreateOptions extends PlaceOptions, HttpOption, PartialOption {
  readonly rate?: number
  readonly wait: number
}

/** `backup create`: takes one. */
async function backupCreate(
  { io, json, cluster }: Session,
  place: string,
  { rate, wait, partial = false, ...options }: CreateOptions,
): Promise<number> {
  io.yieldToOthers()
  const backup = await withStore(io, place, options, async (store) => {
    const lock = await lockStore(io, store, wait)
    const progress = new Progress(io, 'backup')
    try {
      const repository = await openRepository(io, store, options, true)
      return await takeBackup({
        ...{ repository, lock, environment: io.environment, bytesPerSecond: rate ?? null },
        ...{ source: sourceOf(io, cluster, options), isPartial: partial },
        onProgress: ({ doneCount, totalCount, newBytes }) =>
          progress.show(doneCount, totalCount, formatBytes(newBytes)),
      })
    } finally {
      progress.end()
      await lock.release()
    }
  })
  if (json) await io.out(`${JSON.stringify(shownBackup(backup))}\n`)
  else io.note(toldBackup(backup))
  const behind = toldBehind(backup)
  if (behind !== null) io.note(behind)
  return EXIT_OK
}

/** `backup list`: what there is, oldest first. */
async function backupList(io: Io, json: boolean, place: string, options: PlaceOptions): Promise<number> {
  if (!place.startsWith('s3://') && !existsSync(place))
    throw new CliError(`cannot list backups: directory ${place} does not exist`, EXIT_NOT_FOUND)
  const heads = await withRepository(io, place, options, (repository) =>
    repository.heads((fault) => io.note(fault)),
  )
  if (json) for (const head of heads) await io.out(`${JSON.stringify(shownBackup(head))}\n`)
  else if (heads.length === 0) io.note('no backups')
  else {
    const isPartial = heads.some(({ behindCount }) => behindCount > 0)
    const heading = [
      { title: 'BACKUP', numeric: true },
      { title: 'CREATED', name: true },
      { title: 'PARTITIONS', numeric: true },
      { title: 'NEW', numeric: true },
      { title: 'TOTAL', numeric: true },
      ...(isPartial ? [{ title: 'BEHIND' }] : []),
    ]
    const rows = heads.map((head) => [
      ...[head.sequence, new Date(head.takenAtMs).toISOString(), head.partitionCount],
      ...[formatBytes(head.newBytes), formatBytes(head.byteLength)],
      ...(isPartial ? [behindNames(head)] : []),
    ])
    await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  }
  return EXIT_OK
}

/** `backup verify`: exit code 1 where a backup is not as it was written. */
async function backupVerify(
  io: Io,
  json: boolean,
  place: string,
  { quick = false, ...options }: PlaceOptions & { readonly quick?: boolean },
): Promise<number> {
  const progress = new Progress(io, 'verify')
  const verified = await withRepository(io, place, options, (repository) =>
    verify(repository, quick, (doneBytes, totalBytes) =>
      progress.show(doneBytes, totalBytes, formatBytes(doneBytes)),
    ),
  ).finally(() => progress.end())
  const { backupCount, partial, packCount, byteLength, faults } = verified
  if (backupCount === 0) throw new CliError(`no backup found in ${place}`, EXIT_NOT_FOUND)
  const counts = { backups: backupCount, partial: partial.length, packs: packCount, bytes: byteLength }
  if (json) await io.out(`${JSON.stringify({ ...counts, errors: faults })}\n`)
  else {
    for (const fault of faults) io.note(fault)
    const outcome = faults.length === 0 ? 'no errors' : countText(faults.length, 'error')
    io.note(
      `verified ${countText(backupCount, 'backup')} (${formatBytes(byteLength)} in ${countText(packCount, 'pack file')}): ${outcome}`,
    )
    const last = partial.at(-1)
    if (last !== undefined) io.note(`partial backups: ${partial.length}; most recent: ${toldBehind(last)}`)
  }
  return faults.length === 0 ? EXIT_OK : EXIT_FAILED
}

/** `backup prune`: deletes the backups that nobody wants to keep. */
async function backupPrune(
  io: Io,
  json: boolean,
  place: string,
  { dryRun = false, ...options }: PlaceOptions & KeepOptions & { readonly dryRun?: boolean },
): Promise<number> {
  const policy = keepPolicyOf(options)
  const { gone, byteLength } = await withRepository(io, place, options, async (repository) => {
    const lock = await lockStore(io, repository.store, 0)
    try {
      const heads = await repository.heads()
      const gone = unwanted(heads, policy, io.environment.wallMs())
      return { gone, byteLength: dryRun ? null : await repository.delete(gone, () => lock.isHeld) }
    } finally {
      await lock.release()
    }
  })
  if (json) for (const head of gone) await io.out(`${JSON.stringify(shownBackup(head))}\n`)
  else if (byteLength === null) io.note(`would delete ${countText(gone.length, 'backup')}`)
  else io.note(`deleted ${countText(gone.length, 'backup')} and freed ${formatBytes(byteLength)}`)
  return EXIT_OK
}

/** The `backup` commands. */
export function backupCommands(program: Command, wiring: Wiring): void {
  const backup = program.command('backup').description('back up and restore a cluster')
  const create = withPartialOption(withHttpOption(withPlace(backup.command('create'))))
    .description('create an incremental backup of the whole cluster in a directory or in S3')
    .option('--rate <bytes>', 'maximum bytes per second to read from the brokers, such as 50M', parseRate)
    .option(
      '--wait <duration>',
      'how long to wait if another process has locked the backup repository',
      parseLength,
      60_000,
    )
    .action((place: string, options: CreateOptions) =>
      wiring.client(create, (session) => backupCreate(session, place, options)),
    )
  wiring.details(
    create,
    'If you pass a key for the first backup, the repository is encrypted with AES-256-GCM, and every later command needs the key. A key is 32 random bytes in base64 or hex.',
  )
  wiring.example(
    create,
    'millrace backup create /mnt/backups/orders',
    'millrace backup create s3://backups/orders --rate 50M --key-file backup.key',
  )
  backupScheduleCommand(backup, wiring)
  const list = withPlace(backup.command('list'))
    .description('list the backups in a repository')
    .action((place: string, options: PlaceOptions) =>
      wiring.local(list, (io, json) => backupList(io, json, place, options)),
    )
  wiring.details(
    list,
    'NEW is the amount of data that the backup added. TOTAL is the amount that a restore writes. For a partial backup, BEHIND names the partitions that are out of date.',
  )
  wiring.example(list, 'millrace backup list /mnt/backups/orders')
  const check = withPlace(backup.command('verify'))
    .description('verify the checksums of all backups in a repository')
    .option('--quick', 'only check that all backup files exist and have the expected size')
    .action((place: string, options: PlaceOptions & { readonly quick?: boolean }) =>
      wiring.local(check, (io, json) => backupVerify(io, json, place, options)),
    )
  wiring.details(
    check,
    'Exits with code 1 if a backup is corrupt, and with code 3 if the repository has no backups.',
  )
  wiring.example(check, 'millrace backup verify /mnt/backups/orders')
  backupRestoreCommand(backup, wiring)
  const prune = withKeepOptions(withPlace(backup.command('prune')))
    .description('delete the backups that no --keep option selects; the newest is always kept')
    .option('--dry-run', 'report which backups would be deleted without deleting them')
    .action((place: string, options: PlaceOptions & KeepOptions & { readonly dryRun?: boolean }) =>
      wiring.local(prune, (io, json) => backupPrune(io, json, place, options)),
    )
  wiring.example(prune, 'millrace backup prune /mnt/backups/orders --keep-within 2d --keep-daily 30')
  backupRotateKeyCommand(backup, wiring)
}
