import { usageError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { withHttpOption } from '../common/http/http-options.ts'

async function releaseRetention(
  { output, http }: HttpContext,
  { yes = false }: { readonly yes?: boolean },
): Promise<void> {
  if (!yes)
    throw usageError(
      'the release deletes all data that is past its retention: read --help, and confirm it with --yes',
    )
  const { data } = await http.DELETE('/v1/cluster/retention-hold')
  await output.data(data, data.released ? 'released retention' : 'retention was not on hold')
}

/** Registers the `cluster release-retention` command. */
export function addReleaseRetentionCommand(cluster: CliCommand): void {
  withHttpOption(cluster.command('release-retention'))
    .description('let retention continue after a restore or an import')
    .option('--yes', 'confirm that expired data may be deleted')
    .httpAction(releaseRetention)
    .details(
      'After a restore, or the import of a Kafka data directory, the cluster deletes no records, archived objects, tombstones, committed offsets, finished jobs or idle counters until you run this command.',
      'Retention counts from the original timestamps. First raise it for the topics and queues that you want to keep, and start the consumers whose offsets you need.',
    )
    .examples('millrace cluster release-retention --yes')
}
