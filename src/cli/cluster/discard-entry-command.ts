import { usageError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { withHttpOption } from '../common/http/http-options.ts'

async function discardEntry(
  { output, http }: HttpContext,
  name: string,
  { yes = false }: { readonly yes?: boolean },
): Promise<void> {
  if (!yes) throw usageError('discarding an entry cannot be undone: read --help, and confirm it with --yes')
  const { data } = await http.DELETE('/v1/cluster/invalid-entries/{name}', { params: { path: { name } } })
  await output.data(data, `discarded ${data.name}`)
}

/** Registers the `cluster discard-entry` command. */
export function addDiscardEntryCommand(cluster: CliCommand): void {
  withHttpOption(cluster.command('discard-entry'))
    .description('remove an invalid entry from the cluster metadata')
    .argument('<name>', "the name that 'millrace cluster health' reports")
    .option('--yes', 'confirm the removal')
    .httpAction(discardEntry)
    .details(
      'If a newer release wrote the entry, run that release instead. A valid entry cannot be discarded.',
      "Before you discard an erasure request, submit its keys again. If you discard an archive state, the partition loses its archived records, and 'millrace archive check' lists their objects as unaccounted.",
    )
    .examples('millrace cluster discard-entry erasure:5d1c0a7be2f94c36a81b07de --yes')
}
