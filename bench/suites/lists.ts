import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { packageRoot } from '../../test/support/runtime/package-root.ts'
import { COLLECTIONS, type ListedBroker } from '../load/listed-collections.ts'
import { MILLRACE_CLI, shellCpuMs } from '../load/shell-cpu.ts'
import { eventLoopSeconds } from '../process-stats.ts'
import type { Section } from '../report/result.ts'
import { RunningPeer } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

const FACTOR = 10
const PAGE_COUNT = 20

/** Measures list routes and CLI commands at a usual size and at ten times that. */
export const listsSuite: Suite = {
  name: 'lists',
  title: 'Cost of lists',
  isWithoutKafka: true,
  run: runLists,
}

interface Side extends ListedBroker {
  readonly factor: number
  readonly peer: RunningPeer
  readonly httpPort: number
}

async function startSide(plan: Plan, factor: number): Promise<Side> {
  const [http = 0, respPort = 0] = await freePorts(2)
  const peer = await RunningPeer.start(plan.ours, plan.directory, {
    'http.listener': `127.0.0.1:${http}`,
    'resp.listener': `127.0.0.1:${respPort}`,
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS',
  })
  const call = async (method: string, path: string, body?: unknown) => {
    const json = body !== undefined && {
      body: JSON.stringify(body),
      headers: { 'content-type': 'application/json' },
    }
    const response = await fetch(`http://127.0.0.1:${http}${path}`, { method, ...json })
    const text = await response.text()
    if (!response.ok) throw new Error(`${method} ${path} returned ${response.status}: ${text}`)
    return text === '' ? null : JSON.parse(text)
  }
  return { factor, peer, call, httpPort: http, respPort }
}

/** Returns the broker's CPU time for one page. Starts again after the last page. */
async function pageMs({ peer, call }: Side, path: string): Promise<number> {
  const startS = eventLoopSeconds(peer.pid)
  let cursor = ''
  for (let count = 0; count < PAGE_COUNT; count++) {
    const { next } = (await call('GET', path + cursor)) as { next?: unknown }
    const name = path.includes('/partitions/') ? 'offset' : 'cursor'
    cursor =
      typeof next === 'string' ? `${path.includes('?') ? '&' : '?'}${name}=${encodeURIComponent(next)}` : ''
  }
  return (1_000 * (eventLoopSeconds(peer.pid) - startS)) / PAGE_COUNT
}

/** Returns the CPU time of the CLI and the broker for one command. */
async function commandMs({ peer, httpPort }: Side, command: string): Promise<number> {
  const startS = eventLoopSeconds(peer.pid)
  const variables = `MILLRACE_BOOTSTRAP=${peer.bootstrap} MILLRACE_HTTP=127.0.0.1:${httpPort}`
  const clientMs = await shellCpuMs(`${variables} ${MILLRACE_CLI} ${command}`)
  return clientMs + 1_000 * (eventLoopSeconds(peer.pid) - startS)
}

async function runLists(plan: Plan): Promise<SuiteOutput> {
  const sides: Side[] = []
  const samples = new Samples()
  const failures: string[] = []
  const forSides = (what: string, work: (side: Side) => Promise<unknown>) =>
    sides
      .reduce<Promise<unknown>>((previous, side) => previous.then(() => work(side)), Promise.resolve())
      .catch((error: unknown) => failures.push(`Not measured: ${what}: ${String(error).slice(0, 300)}`))
  const measure = async (subjects: readonly string[], runs: number, costMs: typeof pageMs) => {
    for (const subject of subjects)
      for (let run = 0; run < runs; run++)
        await forSides(subject, async (side) =>
          samples.add(String(side.factor), subject, await costMs(side, subject)),
        )
  }
  try {
    for (const factor of [1, FACTOR]) sides.push(await startSide(plan, factor))
    for (const [name, { size, fill, paths, commands = [] }] of Object.entries(COLLECTIONS)) {
      plan.log(`  lists: ${name}`)
      const failureCount = failures.length
      await forSides(name, (side) => fill(side, Math.ceil(size * plan.scale) * side.factor))
      if (failures.length > failureCount) continue
      for (const path of paths) await forSides(path, (side) => pageMs(side, path))
      await measure(paths, plan.runs, pageMs)
      await measure(commands, plan.runs, commandMs)
    }
    await measure(
      Object.values(COLLECTIONS).flatMap(({ finalCommands = [] }) => finalCommands),
      1,
      commandMs,
    )
  } finally {
    for (const { peer } of sides) await peer.remove()
  }
  for (const failure of new Set(failures)) plan.log(failure)
  const section = (
    title: string,
    fields: ('paths' | 'commands' | 'finalCommands')[],
    atMost: number,
    notes: string[],
  ): Section => ({
    title,
    reference: 'usual size',
    rows: Object.entries(COLLECTIONS).flatMap(([name, collection]) =>
      fields
        .flatMap((field) => collection[field] ?? [])
        .map((subject) => ({
          what: `${subject} (usually ${Math.ceil(collection.size * plan.scale)} ${name})`,
          unit: 'ms',
          ...samples.figures(subject, String(FACTOR), '1'),
          bars: [{ of: 'ratio' as const, atMost }],
        })),
    ),
    notes,
  })
  const uncovered = `List routes that this suite does not cover: ${(await uncoveredRoutes()).join(', ')}.`
  return {
    sections: [
      section('One page at ten times the usual size', ['paths'], 3, [
        "CPU time of the broker's event loop.",
        uncovered,
      ]),
      section('One command at ten times the usual size', ['commands', 'finalCommands'], 1.2 * FACTOR, [
        "CPU time of the CLI, including its start, and of the broker's event loop.",
        ...new Set(failures),
      ]),
    ],
  }
}

interface Operation {
  readonly parameters?: readonly { readonly name?: string }[]
}

/** Returns the routes that have a `limit` parameter and match no path of `COLLECTIONS`. */
async function uncoveredRoutes(): Promise<string[]> {
  const document = await readFile(join(packageRoot, 'docs/reference/openapi.json'), 'utf8')
  const { paths } = JSON.parse(document) as { paths: Record<string, { get?: Operation }> }
  const measured = Object.values(COLLECTIONS).flatMap((collection) => collection.paths)
  return Object.keys(paths).filter((route) => {
    const pattern = new RegExp(`^${route.replace(/\{\w+\}/g, '[^/]+')}(\\?|$)`)
    const isList = paths[route]!.get?.parameters?.some(({ name }) => name === 'limit')
    return isList && !measured.some((path) => pattern.test(path))
  })
}
