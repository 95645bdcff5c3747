import type { ArchiveCheck } from '../../../sdk/javascript/src/generated/paths.ts'
import { sleep } from '../../base/timing.ts'
import { CliError, EXIT_FAILED, EXIT_OK } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { formatBytes, formatCount } from '../common/io/format-quantities.ts'

const POLL_INTERVAL_MS = 250

async function archiveCheck(
  { io, output, http }: HttpContext,
  { full = false, erase = false }: { readonly full?: boolean; readonly erase?: boolean },
): Promise<number> {
  let { data: check } = await http.POST('/v1/archive/checks', { body: { full, erase } })
  try {
    while (!check.done) {
      io.setStatus(formatProgress(check))
      await sleep(io.environment, POLL_INTERVAL_MS)
      check = await http.poll('done', () =>
        http.GET('/v1/archive/checks/{id}', { params: { path: { id: check.id } } }),
      )
    }
  } finally {
    io.setStatus('')
  }
  await output.data(check, formatCheck(check).join('\n'))
  if (check.error !== null) throw new CliError(`the check is incomplete: ${check.error}`)
  return check.damaged_count + check.unchecked_count === 0 ? EXIT_OK : EXIT_FAILED
}

function formatProgress(check: ArchiveCheck): string {
  return `checked ${formatCount(check.object_count, 'object')} (${formatBytes(check.size_bytes)})`
}

function formatCheck(check: ArchiveCheck): string[] {
  const findings = [
    ...check.damaged.map(({ kind, topic, partition, message, ...range }) => {
      const local =
        range.local_start_offset < range.end_offset ? ` (still local from ${range.local_start_offset})` : ''
      return `${kind}: ${topic} [${partition}] offsets ${range.start_offset} to ${range.end_offset - 1}${local}: ${message}`
    }),
    ...check.unchecked.map(
      ({ topic, partition }) => `not checked: ${topic} [${partition}] has no available leader`,
    ),
    ...check.unaccounted.map(
      (group) =>
        `unaccounted: ${group.prefix} (${formatCount(group.object_count, 'object')}, ${formatBytes(group.size_bytes)})`,
    ),
  ]
  const unlisted = check.damaged_count + check.unchecked_count + check.unaccounted_count - findings.length
  const result = `${formatProgress(check)}: ${formatCount(check.damaged_count, 'damaged range')}${check.error === null ? '' : ' so far'}`
  return [
    ...findings,
    ...(unlisted > 0 ? [`and ${unlisted} more`] : []),
    ...(check.damaged.some(({ kind }) => kind === 'erased')
      ? ["to erase those records again, run 'millrace archive check --erase'"]
      : []),
    ...(check.replaced_count > 0
      ? [`erased the records in ${formatCount(check.replaced_count, 'object')} again`]
      : []),
    result,
  ]
}

async function archiveAdopt(
  { output, http }: HttpContext,
  { confirm }: { readonly confirm?: string },
): Promise<void> {
  const { data } = await http.POST('/v1/archive/adopt', { body: confirm === undefined ? {} : { confirm } })
  const objects = `the archived objects of cluster ${data.previous_owners.join(' and ')}`
  const dryRun = `dry run: this cluster would take over ${objects}, and delete them when its own topics no longer need them. Never do that on a test restore. If this cluster has replaced the original for good, add --confirm=${data.cluster_id}`
  const message = confirm === undefined ? dryRun : `adopted ${objects}`
  await output.status(
    data,
    data.previous_owners.length === 0 ? 'this cluster already owns its archived objects' : message,
  )
}

/** Registers the `archive` command and its subcommands. */
export function addArchiveCommands(program: CliCommand): void {
  const archive = program.command('archive').description('check and adopt the archive of tiered topics')
  withHttpOption(archive.command('check'))
    .description('find missing, corrupt and unaccounted objects; exit with code 1 if records are damaged')
    .option('--full', 'download and validate all records, instead of only the header and size of each object')
    .option('--erase', 'replace the objects that have erased records, instead of reporting them')
    .httpAction(archiveCheck)
    .details(
      'A broker runs the check, so you need no credentials for the bucket. Without --erase, it replaces and deletes nothing. It always downloads the objects that a completed erasure request covers. The exit code is also 1 if a partition could not be checked. Unaccounted objects do not affect it.',
    )
    .examples('millrace archive check', 'millrace archive check --full')
  withHttpOption(archive.command('adopt'))
    .description("make a restored or promoted cluster delete the original cluster's expired objects")
    .option('--confirm <cluster-id>', 'the ID of this cluster; without it, the command is a dry run')
    .httpAction(archiveAdopt)
    .details(
      'Never adopt the archive on a test restore or a drill: that cluster would delete records that the original still needs. Only one cluster can adopt an archive, and the original then changes nothing in it.',
    )
    .examples('millrace archive adopt', 'millrace archive adopt --confirm=kLrN6Yh0QyOhQ9kYlbHzUg')
}
