import type { ClusterFence } from '../../../sdk/javascript/src/generated/paths.ts'
import { CliError, EXIT_USAGE } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { formatTimestamp } from '../common/time-arguments.ts'

interface FenceOptions {
  readonly reason?: string
  readonly status?: boolean
  readonly allowLinks?: boolean
}

/** Implements `cluster fence`: fences the cluster, or with `--status` prints its fence. */
async function clusterFence(
  { output, http }: HttpContext,
  { reason, status, allowLinks = false }: FenceOptions,
): Promise<void> {
  if ((reason === undefined) === (status === undefined))
    throw new CliError('pass either --reason TEXT to fence the cluster, or --status', EXIT_USAGE)
  const { data } = await (reason === undefined
    ? http.GET('/v1/cluster/fence')
    : http.PUT('/v1/cluster/fence', { body: { reason, allow_links: allowLinks } }))
  await output.data(data, formatFence(data))
}

async function clusterUnfence(
  { output, http }: HttpContext,
  { force = false }: { readonly force?: boolean },
): Promise<void> {
  const { data } = await http.DELETE('/v1/cluster/fence', { params: { query: { force } } })
  await output.data(data, formatFence(data))
}

function formatFence({
  confirmed,
  reason,
  allows_links: allowsLinks,
  since_ms: sinceMs,
}: ClusterFence): string {
  if (sinceMs === null) return 'the cluster is not fenced'
  const warning = confirmed ? '' : '\nnot all brokers have confirmed the fence: fence the cluster again'
  const links = allowsLinks ? '\nlinks and admin changes continue; producers and services stay stopped' : ''
  return `the cluster has been fenced since ${formatTimestamp(sinceMs)}: ${reason}${links}${warning}`
}

/** Registers the `cluster fence` and `cluster unfence` commands. */
export function addClusterFenceCommands(cluster: CliCommand): void {
  withHttpOption(cluster.command('fence'))
    .description('make the cluster reject writes and stop its services, before a switch to another cluster')
    .option('--reason <text>', 'why you fence the cluster; health checks and the console show it')
    .option('--allow-links', 'for a failback: stop only producers and services, and let links mirror')
    .option('--status', 'only show whether the cluster is fenced')
    .httpAction(clusterFence)
    .details(
      'Succeeds when every broker has confirmed the fence, except for brokers that are down and that no partition depends on, and the services have written their buffered output. A backup that starts afterwards has every acknowledged write. Consumers, logins and backups keep working. The fence survives restarts, and a restored cluster is not fenced.',
    )
    .examples(
      "millrace cluster fence --reason 'switch to eu-west'",
      'millrace cluster fence --reason failback --allow-links',
      'millrace cluster fence --status',
    )
  withHttpOption(cluster.command('unfence'))
    .description('make a fenced cluster accept writes and run its services again')
    .option('--force', 'unfence even if a promoted standby has replaced the cluster')
    .httpAction(clusterUnfence)
    .details(
      'Do not unfence a cluster whose standby was promoted: both clusters would run the same services. The command fails if backup promote or backup schedule has reported the promotion to this cluster.',
    )
    .examples('millrace cluster unfence')
}
