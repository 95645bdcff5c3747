import { existsSync, readdirSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { commandsHelp, errorResult, runCommand, UsageError } from './commands.ts'
import { type CommandResult, sendCommand, serveCommands } from './control-socket.ts'
import { LocalCluster } from './local-cluster.ts'
import { Prompt } from './prompt.ts'

/**
 * Runs a local cluster for experimenting with broker crashes, hangs and network partitions.
 *
 *     scripts/cluster 3
 *     scripts/cluster kill 2
 */
const HELP = `Usage: scripts/cluster [N] [options]      start a local cluster of N brokers (default: 3)
       scripts/cluster COMMAND [...]      send a command to the running cluster

Options:
  --port PORT         Kafka port of the first broker; the others use the next ports (default: 9092)
  --data DIRECTORY    keep the data here and reuse it (default: a temporary directory)
  --set NAME=VALUE    set a config on every broker; repeatable
                      (the ports of the Redis, gRPC and portal listeners increase by 1 per broker)
  --help              show help

Commands (type them at the prompt, or run them from another shell):
${commandsHelp()}

Exit codes: 0 success, 1 failure, 2 usage error.`

const PORT_DEFAULT = 9092
const COUNT_DEFAULT = 3

interface Options {
  readonly port?: string
  readonly data?: string
  readonly set?: string[]
  readonly help?: boolean
}

process.exitCode = await main(process.argv.slice(2))

async function main(args: readonly string[]): Promise<number> {
  try {
    const { values, positionals } = parseOptions(args)
    if (values.help === true) {
      console.log(HELP)
      return 0
    }
    const port = values.port === undefined ? null : parsePort(values.port)
    const [first = String(countExistingBrokers(values.data) || COUNT_DEFAULT)] = positionals
    if (!/^\d+$/.test(first)) {
      const { exitCode, text } = await sendCommand(port, positionals)
      ;(exitCode === 0 ? console.log : console.error)(text)
      return exitCode
    }
    await run(Number(first), port ?? PORT_DEFAULT, values)
    return 0
  } catch (error) {
    const { exitCode, text } = errorResult(error)
    console.error(`error: ${text}`)
    return exitCode
  }
}

/** The number of brokers that have their data in a directory. */
function countExistingBrokers(directory: string | undefined): number {
  if (directory === undefined || !existsSync(directory)) return 0
  return readdirSync(directory).filter((name) => /^broker-\d+$/.test(name)).length
}

async function run(count: number, port: number, { data, set = [] }: Options): Promise<void> {
  if (count === 0) throw new UsageError('a cluster needs at least one broker')
  const directory = data === undefined ? await mkdtemp(join(tmpdir(), 'millrace-cluster-')) : resolve(data)
  const prompt = new Prompt()
  const extraArgs = set.flatMap((setting) => ['--set', setting])
  const cluster = new LocalCluster({ port, directory, extraArgs, log: (line) => prompt.print(line) })
  // Kill the brokers when this process exits. Keep running if stdout closes, as with `| head`.
  process.on('exit', () => cluster.killAll())
  process.stdout.on('error', () => {})
  try {
    await cluster.open(count)
    await serve(cluster, prompt, data !== undefined)
  } finally {
    await cluster.close()
    if (data === undefined) await rm(directory, { recursive: true, force: true })
  }
}

/** Runs the cluster until a quit command or a signal. */
async function serve(cluster: LocalCluster, prompt: Prompt, keepsData: boolean): Promise<void> {
  let isQuitting = false
  let quit = (): void => {}
  const quitRequested = new Promise<void>((resolve) => {
    quit = () => {
      if (isQuitting) cluster.killAll()
      isQuitting = true
      resolve()
    }
  })
  const stopped = quitRequested.then(() => {
    prompt.close()
    console.log('stopping the brokers (press Ctrl-C again to kill them)')
    return cluster.close()
  })
  const handleCommand = async (args: readonly string[]): Promise<CommandResult> => {
    if (args[0] !== 'quit' && args[0] !== 'exit') return runCommand(cluster, args)
    quit()
    await stopped
    return { exitCode: 0, text: 'all brokers have stopped' }
  }
  const server = await serveCommands(cluster.brokers[0]!.port, handleCommand)
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, quit)
  try {
    await Promise.race([cluster.start(), quitRequested])
    if (!isQuitting) {
      console.log(welcome(cluster, keepsData))
      prompt.open(handleCommand, quit)
    }
    await stopped
  } finally {
    server.close()
  }
}

function welcome(cluster: LocalCluster, keepsData: boolean): string {
  return `
A cluster of ${cluster.brokers.length} brokers is ready:
  bootstrap   ${cluster.bootstrap}
  HTTP        ${cluster.http}
  data, logs  ${cluster.directory} (${keepsData ? 'kept on exit' : 'deleted on exit; use --data DIRECTORY to keep them'})

Try it from another terminal. List all brokers, so that commands still work when one is down:
  export MILLRACE_BOOTSTRAP=${cluster.bootstrap}
  export MILLRACE_HTTP=${cluster.http}
  ./millrace topic create orders --partitions 6
  ./millrace topic describe orders

Type a command here, or run scripts/cluster COMMAND in another terminal:
${commandsHelp()}
`
}

function parseOptions(args: readonly string[]): { values: Options; positionals: string[] } {
  try {
    return parseArgs({
      args: [...args],
      allowPositionals: true,
      options: {
        port: { type: 'string' },
        data: { type: 'string' },
        set: { type: 'string', multiple: true },
        help: { type: 'boolean' },
      },
    })
  } catch (error) {
    throw new UsageError(`${(error as Error).message} (use --help for usage)`)
  }
}

function parsePort(text: string): number {
  const port = Number(text)
  if (/^\d{1,5}$/.test(text) && port < 64_900) return port
  throw new UsageError(`invalid --port '${text}': expected a port below 64900, or 0 to pick free ports`)
}
