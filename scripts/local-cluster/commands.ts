import { ClusterError, type LocalBroker } from './local-broker.ts'
import type { LocalCluster } from './local-cluster.ts'
import type { Answer } from './remote.ts'

/** A command line that is wrong: nothing was tried. */
export class UsageError extends Error {
  override readonly name = 'UsageError'
}

/** A command that a running cluster is given, at its prompt or from another shell. */
interface Command {
  readonly usage: string
  readonly description: string
  /** Resolves to the text for whoever has asked. */
  run(cluster: LocalCluster, words: readonly string[]): Promise<string>
}

const COMMANDS: Readonly<Record<string, Command>> = {
  status: {
    usage: 'status',
    description: 'show the brokers and any network partitions',
    run: async (cluster) => statusOf(cluster),
  },
  kill: {
    usage: 'kill N',
    description: 'kill broker N with SIGKILL, to simulate a crash',
    run: (cluster, words) => onBrokers(cluster, words, 'was killed', (broker) => broker.kill()),
  },
  stop: {
    usage: 'stop N',
    description: 'stop broker N gracefully, transferring leadership first',
    run: (cluster, words) => onBrokers(cluster, words, 'has stopped', (broker) => broker.stop()),
  },
  restart: {
    usage: 'restart N',
    description: 'restart broker N with its existing data',
    run: (cluster, words) =>
      onBrokers(cluster, words, 'is ready', async (broker) => {
        await broker.stop()
        await cluster.launch(broker)
      }),
  },
  pause: {
    usage: 'pause N',
    description: 'freeze broker N with SIGSTOP, to simulate a hang',
    run: (cluster, words) => onBrokers(cluster, words, 'is paused', async (broker) => broker.pause()),
  },
  resume: {
    usage: 'resume N',
    description: 'resume paused broker N',
    run: (cluster, words) => onBrokers(cluster, words, 'has resumed', async (broker) => broker.resume()),
  },
  disconnect: {
    usage: 'disconnect A [B]',
    description: 'disconnect broker A from broker B, or from all brokers (network partition)',
    run: async (cluster, words) => {
      for (const [one, other] of linksOf(cluster, words)) {
        cluster.links.cut(one, other)
        cluster.links.cut(other, one)
      }
      return cutsOf(cluster)
    },
  },
  reconnect: {
    usage: 'reconnect [A] [B]',
    description: 'restore the link from A to B, all links of A, or all links',
    run: async (cluster, words) => {
      const nodes = cluster.brokers.map(({ node }) => String(node))
      for (const [one, other] of words.length > 0
        ? linksOf(cluster, words)
        : nodes.flatMap((node) => linksOf(cluster, [node]))) {
        cluster.links.heal(one, other)
        cluster.links.heal(other, one)
      }
      return cutsOf(cluster)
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

/** Other words for the same, which people try. */
const ALIASES: Readonly<Record<string, string>> = { start: 'restart', continue: 'resume', ls: 'status' }

const USAGE_COLUMNS = 17

/** The list of all commands. */
export function commandsHelp(): string {
  const lines = Object.values(COMMANDS).map(
    ({ usage, description }) => `  ${usage.padEnd(USAGE_COLUMNS)}  ${description}`,
  )
  return [...lines, `  ${'quit'.padEnd(USAGE_COLUMNS)}  stop all brokers gracefully and exit`].join('\n')
}

/** Does what the words say. */
export async function obey(cluster: LocalCluster, [name = '', ...words]: readonly string[]): Promise<Answer> {
  if (name === 'help') return { exitCode: 0, text: commandsHelp() }
  const own = Object.hasOwn(ALIASES, name) ? ALIASES[name]! : name
  const command = Object.hasOwn(COMMANDS, own) ? COMMANDS[own] : undefined
  try {
    if (command === undefined) throw new UsageError(`unknown command ${name}: type help to list the commands`)
    return { exitCode: 0, text: await command.run(cluster, words) }
  } catch (error) {
    return answerOf(error)
  }
}

/** The answer that tells of an error. One that is not meant for the user is thrown on. */
export function answerOf(error: unknown): Answer {
  if (error instanceof UsageError) return { exitCode: 2, text: error.message }
  if (error instanceof ClusterError) return { exitCode: 1, text: error.message }
  throw error
}

async function onBrokers(
  cluster: LocalCluster,
  words: readonly string[],
  outcome: string,
  action: (broker: LocalBroker) => Promise<void>,
): Promise<string> {
  if (words.length === 0) throw new UsageError('specify a broker ID, or all')
  const brokers = words.includes('all') ? cluster.brokers : words.map((word) => brokerOf(cluster, word))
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

function brokerOf(cluster: LocalCluster, word: string): LocalBroker {
  if (!/^\d{1,9}$/.test(word)) throw new UsageError(`invalid broker ID '${word}': expected a number`)
  return cluster.broker(Number(word))
}

/** The links of one broker, or the one between two. */
function linksOf(cluster: LocalCluster, words: readonly string[]): [number, number][] {
  const [one, other, ...more] = words.map((word) => brokerOf(cluster, word).node)
  if (one === undefined || one === other || more.length > 0)
    throw new UsageError('specify one broker ID or two different ones, such as: disconnect 1 2')
  if (other !== undefined) return [[one, other]]
  return cluster.brokers.filter(({ node }) => node !== one).map(({ node }) => [one, node])
}

function statusOf(cluster: LocalCluster): string {
  const lines = cluster.brokers.map(({ node, port, state, pid, logFile }) => {
    const process = pid === null ? '' : `process ${pid}`
    return `broker ${node}  127.0.0.1:${port}  ${state.padEnd(8)}  ${process.padEnd(15)}  log ${logFile}`
  })
  return [...lines, cutsOf(cluster)].join('\n')
}

function cutsOf({ links }: LocalCluster): string {
  const cuts = links.cuts.filter(({ from, to }) => from < to)
  if (cuts.length === 0) return 'no network partitions'
  return `disconnected: ${cuts.map(({ from, to }) => `${from} - ${to}`).join(', ')}`
}
