import { readdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import type { Command } from 'commander'
import { Millrace } from '../../../sdk/javascript/src/node-client.ts'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { CommandRunner } from '../../../src/cli/common/command-runner.ts'
import { buildProgram } from '../../../src/cli/program.ts'
import { loadEndpoints } from '../../../src/state-machine/service/define-service.ts'
import { FakeIo } from '../../support/fakes/fake-cli-io.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'

/** Returns one line for each public name that the OpenAPI document lacks. No release may lose a line. */
export async function publicNames(): Promise<string[]> {
  const program = buildProgram(new CommandRunner(new FakeIo(systemEnvironment)))
  const redisCommands = await loadEndpoints(BUILT_IN_SERVICES, 'commands')
  const names = [
    ...configs(),
    ...metrics(),
    ...problemTypes(),
    ...commands(program, 'cli'),
    ...redisCommands.map(({ name }) => `redis ${name}`),
    ...(await javascript()),
    ...python(),
    ...java(),
  ]
  return [...new Set(names)].sort()
}

function read(path: string): string {
  return readFileSync(join(packageRoot, path), 'utf8')
}

function sourcesIn(directory: string, pattern: RegExp): string[] {
  const names = readdirSync(join(packageRoot, directory), { recursive: true, encoding: 'utf8' })
  return names.filter((name) => pattern.test(name)).map((name) => join(directory, name))
}

/** Returns the first group of each match. */
function found(text: string, pattern: RegExp): string[] {
  return Array.from(text.matchAll(pattern), (match) => match[1]!)
}

/* `npm run check` compares the reference pages with the code. */

function* configs(): Generator<string> {
  for (const section of read('docs/reference/configuration.md').split(/^## /m)) {
    const scope = /^(Topic|Group|Client)/.exec(section)?.[1]?.toLowerCase() ?? 'broker'
    for (const [, name, type] of section.matchAll(/^\| `([^`]+)` \| ([^|]*) \|/gm)) {
      yield `config ${scope} ${name}`
      for (const value of found(type!, /`([^`]+)`/g)) yield `config ${scope} ${name} ${value}`
    }
  }
}

function* metrics(): Generator<string> {
  // A new label splits each series, which changes the results of queries.
  for (const [, name, type, labels] of read('docs/reference/metrics.md').matchAll(
    /^\| `(\w+)` \| (\w+) \|([^|]*)\|/gm,
  ))
    yield `metric ${name} ${type} {${labels!.trim().split(', ').sort()}}`
}

function* problemTypes(): Generator<string> {
  for (const path of sourcesIn('src', /(?<!\.test)\.ts$/))
    for (const [, name, status] of read(path).matchAll(/([a-z-]+)(?:'?: \{|',)\s+status: (\d+),\s+title:/g))
      yield `problem ${name} ${status}`
}

function* commands(command: Command, path: string): Generator<string> {
  const needed = command.registeredArguments.filter(({ required }) => required)
  yield `${path} (${needed.length} required)`
  for (const index of command.registeredArguments.keys()) yield `${path} argument ${index + 1}`
  for (const { short, long, required, hidden } of command.options)
    for (const flag of hidden ? [] : [short, long])
      if (flag !== undefined) yield `${path} ${flag}${required ? ' VALUE' : ''}`
  for (const child of command.commands) {
    for (const alias of child.aliases()) yield `${path} ${alias} (${child.name()})`
    yield* commands(child, `${path} ${child.name()}`)
  }
}

const ENTRY_POINTS = {
  millrace: ['src/index.ts'],
  'millrace/consumer': ['src/kafka-client/retries/consumer.ts'],
  'millrace-client': ['node-client', 'client', 'errors'].map((name) => `sdk/javascript/src/${name}.ts`),
  'millrace-client/nestjs': ['sdk/javascript/src/nestjs.ts'],
}

async function javascript(): Promise<string[]> {
  const exported = Object.entries(ENTRY_POINTS).flatMap(([entry, paths]) => {
    const text = paths.map(read).join('\n')
    const lists = found(text, /^export (?:type )?\{([^}]*)\}/gm).join()
    const declared = found(
      text,
      /^export (?:abstract |async )?(?:class|function|interface|type|const) (\w+)/gm,
    )
    return [...found(lists, /(\w+)\s*(?:,|$)/g), ...declared].map((name) => `${entry} ${name}`)
  })
  const client = new Millrace()
  const members = [['client', client] as const, ...Object.entries(client)].flatMap(([name, value]) =>
    methodsOf(value).map((method) => `millrace-client ${name}.${method}`),
  )
  await client.close()
  return [...exported, ...members].map((name) => `javascript ${name}`)
}

function methodsOf(value: object): string[] {
  const prototype = Object.getPrototypeOf(value)
  if (prototype === Object.prototype) return []
  return [
    ...Object.getOwnPropertyNames(prototype).filter((name) => name !== 'constructor'),
    ...methodsOf(prototype),
  ]
}

function* python(): Generator<string> {
  const exported = found(read('sdk/python/src/millrace/__init__.py'), /^ {4}"(\w+)",$/gm)
  for (const name of exported) yield `python ${name}`
  for (const path of sourcesIn('sdk/python/src/millrace', /\.py$/))
    for (const block of read(path).split(/^(?=class |def )/m)) {
      const name = /^(?:class|def) ([A-Za-z]\w*)/.exec(block)?.[1] ?? ''
      // The clients expose the classes of the services, which the package does not export.
      const isService = /^(Async)?(Records|Limits|Counters|Queues|Jobs|Schedules|Webhooks|Locks)$/.test(name)
      if (name === '' || (basename(path).startsWith('_') && !exported.includes(name) && !isService)) continue
      yield `python ${name}`
      if (block.startsWith('class'))
        for (const member of found(
          block,
          /^ {4}(?:async )?(?:def )?([a-z]\w*)(?:\(|: \S+(?: [|=] .*)?$| = )/gm,
        ))
          yield `python ${name}.${member}`
    }
}

function* java(): Generator<string> {
  for (const path of sourcesIn('sdk/java/src/main/java', /\.java$/)) {
    const text = read(path)
    const name = basename(path, '.java')
    if (!/^public /m.test(text)) continue
    yield `java ${name}`
    const components = found(text, /public record \w+(?:<\w+>)?\(([^)]*)\)/g).join()
    for (const member of [
      ...found(text, /^ +public [^=(;{]*?(\w+)\(/gm),
      ...found(components, /\s([a-z]\w*)(?:,|$)/g),
    ])
      yield `java ${name}.${member}`
  }
}
