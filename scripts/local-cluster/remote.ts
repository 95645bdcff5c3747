import { chmodSync, existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { tmpdir, userInfo } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { ClusterError } from './local-broker.ts'

/** The answer to a command from another shell. */
export interface Answer {
  readonly exitCode: number
  readonly text: string
}

/** The sockets of this user's running clusters, one for each, named for the port of its first broker. */
const directory = join(tmpdir(), `millrace-clusters-${userInfo().uid}`)

function socketPath(port: number): string {
  return join(directory, `${port}.sock`)
}

/** Takes commands from other shells of this user until it is closed. Only one cluster begins at a port. */
export async function serveCommands(
  port: number,
  obey: (words: readonly string[]) => Promise<Answer>,
): Promise<Server> {
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  chmodSync(directory, 0o700)
  const path = socketPath(port)
  if (await isServed(path))
    throw new ClusterError(`a cluster is already running on port ${port}: choose another port with --port`)
  rmSync(path, { force: true })
  const server = createServer((socket) => {
    socket.on('error', () => {})
    createInterface({ input: socket }).once('line', (line) => {
      void obey(JSON.parse(line) as string[]).then((answer) => socket.end(`${JSON.stringify(answer)}\n`))
    })
  })
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    server.listen(path, resolve)
  })
  return server
}

/** Gives a command to the cluster at `port`; null: the only one that runs. Throws a ClusterError where it is not found. */
export async function askCluster(port: number | null, words: readonly string[]): Promise<Answer> {
  const ports = port === null ? await runningPorts() : [port]
  if (ports.length > 1)
    throw new ClusterError(`several clusters are running: choose one with --port (${ports.join(', ')})`)
  const socket = ports.length === 0 ? null : await opened(socketPath(ports[0]!))
  if (socket === null)
    throw new ClusterError("no local cluster is running: start one with 'scripts/cluster 3'")
  socket.write(`${JSON.stringify(words)}\n`)
  for await (const line of createInterface({ input: socket })) return JSON.parse(line) as Answer
  throw new ClusterError('the cluster shut down before it responded')
}

async function runningPorts(): Promise<number[]> {
  const names = existsSync(directory) ? readdirSync(directory) : []
  const ports = names.map((name) => Number.parseInt(name, 10)).sort((a, b) => a - b)
  const served = await Promise.all(ports.map((port) => isServed(socketPath(port))))
  return ports.filter((_, index) => served[index])
}

async function isServed(path: string): Promise<boolean> {
  const socket = await opened(path)
  socket?.destroy()
  return socket !== null
}

function opened(path: string): Promise<Socket | null> {
  return new Promise((resolve) => {
    const socket = connect(path, () => resolve(socket))
    socket.once('error', () => resolve(null))
  })
}
