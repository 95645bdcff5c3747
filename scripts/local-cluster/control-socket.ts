import { chmodSync, existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { tmpdir, userInfo } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { ClusterError } from './local-broker.ts'

export interface CommandResult {
  readonly exitCode: number
  readonly text: string
}

/** Holds a Unix socket for each of this user's running clusters, named after the first broker's port. */
const directory = join(tmpdir(), `millrace-clusters-${userInfo().uid}`)

function socketPath(port: number): string {
  return join(directory, `${port}.sock`)
}

/** Listens for commands from this user's other shells. Throws if a cluster is already running on `port`. */
export async function serveCommands(
  port: number,
  handleCommand: (args: readonly string[]) => Promise<CommandResult>,
): Promise<Server> {
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  chmodSync(directory, 0o700)
  const path = socketPath(port)
  if (await isListening(path))
    throw new ClusterError(`a cluster is already running on port ${port}: choose another port with --port`)
  rmSync(path, { force: true })
  const server = createServer((socket) => {
    socket.on('error', () => {})
    createInterface({ input: socket }).once('line', (line) => {
      void handleCommand(JSON.parse(line) as string[]).then((result) =>
        socket.end(`${JSON.stringify(result)}\n`),
      )
    })
  })
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    server.listen(path, resolve)
  })
  return server
}

/**
 * Sends a command to the cluster on `port`, or to the only running cluster if `port` is null.
 * @throws ClusterError if no cluster, or more than one, matches.
 */
export async function sendCommand(port: number | null, args: readonly string[]): Promise<CommandResult> {
  const ports = port === null ? await runningPorts() : [port]
  if (ports.length > 1)
    throw new ClusterError(`several clusters are running: choose one with --port (${ports.join(', ')})`)
  const socket = ports.length === 0 ? null : await tryConnect(socketPath(ports[0]!))
  if (socket === null)
    throw new ClusterError("no local cluster is running: start one with 'scripts/cluster 3'")
  socket.write(`${JSON.stringify(args)}\n`)
  for await (const line of createInterface({ input: socket })) return JSON.parse(line) as CommandResult
  throw new ClusterError('the cluster shut down before it responded')
}

async function runningPorts(): Promise<number[]> {
  const names = existsSync(directory) ? readdirSync(directory) : []
  const ports = names.map((name) => Number.parseInt(name, 10)).sort((a, b) => a - b)
  const listening = await Promise.all(ports.map((port) => isListening(socketPath(port))))
  return ports.filter((_, index) => listening[index])
}

async function isListening(path: string): Promise<boolean> {
  const socket = await tryConnect(path)
  socket?.destroy()
  return socket !== null
}

function tryConnect(path: string): Promise<Socket | null> {
  return new Promise((resolve) => {
    const socket = connect(path, () => resolve(socket))
    socket.once('error', () => resolve(null))
  })
}
