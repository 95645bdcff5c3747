import type { CommandResult } from './control-socket.ts'
import { ClusterError, type LocalBroker } from './local-broker.ts'
import type { LocalCluster } from './local-cluster.ts'

/** An invalid command line. Nothing was executed. */
export class UsageError extends Error {
  override readonly name = 'UsageError'
}

/** A command for a running cluster, entered at its prompt or from another shell. */
interface Command {
  readonly usage: string
  readonly description: string
  /** Resolves to the output for the user. */
  run(cluster: LocalCluster, args: readonly string[]): Promise<string>
}

const COMMANDS: Readonly<Record<string, Command>> = {
  status: {
    usage: 'status',
    description: 'show the brokers and any network partitions',
    run: async (cluster) => formatStatus(cluster),
  },
  kill: {
    usage: 'kill N',
    description: 'kill broker N with SIGKILL, to simulate a crash',
    run: (cluster, args) => onBrokers(cluster, args, 'was killed', (broker) => broker.kill()),
  },
  stop: {
    usage: 'stop N',
    description: 'stop broker N gracefully, transferring leadership first',
    run: (cluster, args) => onBrokers(cluster, args, 'has stopped', (broker) => broker.stop()),
  },
  restart: {
    usage: 'restart N',
    description: 'restart broker N with its existing data',
    run: (cluster, args) =>
      onBrokers(cluster, args, 'is ready', async (broker) => {
        await broker.stop()
        await cluster.launch(broker)
      }),
  },
  replace: {
    usage: 'replace N',
    description: 'restart broker N with an empty data directory, to simulate a disk replacement',
    run: async (cluster, args) => {
      if (args.length !== 1) throw new UsageError('specify one broker ID')
      await cluster.replace(brokerOf(cluster, args[0]!))
      return `broker ${args[0]} is ready`
    },
  },
  pause: {
    usage: 'pause N',
    description: 'freeze broker N with SIGSTOP, to simulate a hang',
    run: (cluster, args) => onBrokers(cluster, args, 'is paused', async (broker) => broker.pause()),
  },
  resume: {
    usage: 'resume N',
    description: 'resume paused broker N',
    run: (cluster, args) => onBrokers(cluster, args, 'has resumed', async (broker) => broker.resume()),
  },
  disconnect: {
    usage: 'disconnect A [B]',
    description: 'disconnect broker A from broker B, or from all brokers (network partition)',
    run: async (cluster, args) => {
      for (const [first, second] of linksOf(cluster, args)) {
        cluster.links.block(first, second)
        cluster.links.block(second, first)
      }
      return formatPartitions(cluster)
    },
  },
  reconnect: {
    usage: 'reconnect [A] [B]',
    description: 'restore the link from A to B, all links of A, or all links',
    run: async (cluster, args) => {
      const nodes = cluster.brokers.map(({ node }) => String(node))
      for (const [first, second] of args.length > 0
        ? linksOf(cluster, args)
        : nodes.flatMap((node) => linksOf(cluster, [node]))) {
        cluster.links.unblock(first, second)
        cluster.links.unblock(second, first)
      }
      return formatPartitions(cluster)
    },
  },
  add: {
    usage: 'add',
    description: 'start another broker and join it to the cluster',
    run: async (cluster) => {
      const { node, port } = await cluster.add()
      return `broker ${node} is ready at 127.0.0.1:${port}`
    },
  },
}

const ALIASES: Readonly<Record<string, string>> = { start: 'restart', continue: 'resume', ls: 'status' }

const USAGE_COLUMNS = 17

/** Returns the help text that lists all commands. */
export function commandsHelp(): string {
  const lines = Object.values(COMMANDS).map(
    ({ usage, description }) => `  ${usage.padEnd(USAGE_COLUMNS)}  ${description}`,
  )
  return [...lines, `  ${'quit'.padEnd(USAGE_COLUMNS)}  stop all brokers gracefully and exit`].join('\n')
}

/** Runs a command, given as its name followed by its arguments. */
export async function runCommand(
  cluster: LocalCluster,
  [name = '', ...args]: readonly string[],
): Promise<CommandResult> {
  if (name === 'help') return { exitCode: 0, text: commandsHelp() }
  const canonicalName = Object.hasOwn(ALIASES, name) ? ALIASES[name]! : name
  const command = Object.hasOwn(COMMANDS, canonicalName) ? COMMANDS[canonicalName] : undefined
  try {
    if (command === undefined) throw new UsageError(`unknown command ${name}: type help to list the commands`)
    return { exitCode: 0, text: await command.run(cluster, args) }
  } catch (error) {
    return errorResult(error)
  }
}

/** Converts a user-facing error to a command result. Rethrows any other error. */
export function errorResult(error: unknown): CommandResult {
  if (error instanceof UsageError) return { exitCode: 2, text: error.message }
  if (error instanceof ClusterError) return { exitCode: 1, text: error.message }
  throw error
}

async function onBrokers(
  cluster: LocalCluster,
  args: readonly string[],
  outcome: string,
  action: (broker: LocalBroker) => Promise<void>,
): Promise<string> {
  if (args.length === 0) throw new UsageError('specify a broker ID, or all')
  const brokers = args.includes('all') ? cluster.brokers : args.map((arg) => brokerOf(cluster, arg))
  const results = await Promise.allSettled(brokers.map(action))
  const lines = results.map((result, index) =>
    result.status === 'fulfilled' ? `broker ${brokers[index]!.node} ${outcome}` : messageOf(result.reason),
  )
  if (results.some(({ status }) => status === 'rejected')) throw new ClusterError(lines.join('\n'))
  return lines.join('\n')
}

function messageOf(error: unknown): string {
  if (error instanceof ClusterError) return error.message
  throw error
}

function brokerOf(cluster: LocalCluster, arg: string): LocalBroker {
  if (!/^\d{1,9}$/.test(arg)) throw new UsageError(`invalid broker ID '${arg}': expected a number`)
  return cluster.broker(Number(arg))
}

/** Returns all links of one broker, or the link between two brokers. */
function linksOf(cluster: LocalCluster, args: readonly string[]): [number, number][] {
  const [first, second, ...extra] = args.map((arg) => brokerOf(cluster, arg).node)
  if (first === undefined || first === second || extra.length > 0)
    throw new UsageError('specify one broker ID or two different ones, such as: disconnect 1 2')
  if (second !== undefined) return [[first, second]]
  return cluster.brokers.filter(({ node }) => node !== first).map(({ node }) => [first, node])
}

function formatStatus(cluster: LocalCluster): string {
  const lines = cluster.brokers.map(({ node, port, state, pid, logFile }) => {
    const process = pid === null ? '' : `process ${pid}`
    return `broker ${node}  127.0.0.1:${port}  ${state.padEnd(8)}  ${process.padEnd(15)}  log ${logFile}`
  })
  return [...lines, formatPartitions(cluster)].join('\n')
}

function formatPartitions({ links }: LocalCluster): string {
  const cuts = links.blocked.filter(({ from, to }) => from < to)
  if (cuts.length === 0) return 'no network partitions'
  return `disconnected: ${cuts.map(({ from, to }) => `${from} - ${to}`).join(', ')}`
}
