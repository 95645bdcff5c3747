import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { runCli } from '../clients/run-cli.ts'
import { Child } from '../runtime/child-process.ts'
import { packageRoot } from '../runtime/package-root.ts'
import { applicationDirectory } from '../runtime/test-directory.ts'

/** A broker's Kafka port and HTTP URL. */
interface BrokerAddresses {
  readonly port: number
  readonly httpUrl: string
  /** Replaces port 9700 if the page starts a webhook receiver. */
  readonly receiverPort?: number
}

const ADDRESS = 'http://127.0.0.1:9644'
const CURL = /^curl -s(?: -X (\w+))?((?: -H '[\w-]+: [^']*')*)(?: --json '(.*)')? '?([^\s']+)'?$/
const HEADER = /-H '([\w-]+): ([^']*)'/g
const PROGRAM = /^node (\S+) &$/
const MILLRACE = /^(?:echo '(.*)' \| )?(?:\.\/)?millrace (.*)$/

const RECEIVER_PORT = /\b9700\b/g
/**
 * A command that shows asynchronous results. It is repeated until it prints as many lines as the page shows.
 */
const POLLED_COMMAND = /^(?:\.\/)?millrace (?:webhook attempts|dlq describe) /
const POLLS_MAX = 200
const POLL_MS = 25

/**
 * Runs the `$` commands in the `console` blocks of a page in docs/, and compares their output with the page,
 * ignoring time-dependent values. `node NAME &` starts the page's `file=NAME` code block and waits for its
 * first line; `kill %1` stops it.
 */
export async function expectDocumentedOutput(page: string, broker: BrokerAddresses): Promise<void> {
  const source = readFileSync(join(packageRoot, 'docs', page), 'utf8')
  const { receiverPort } = broker
  const text = receiverPort === undefined ? source : source.replace(RECEIVER_PORT, String(receiverPort))
  const transcript = [...text.matchAll(/^```console\n(.*?)^```/gms)].flatMap(([, lines]) =>
    lines!.trimEnd().split('\n'),
  )
  expect(transcript.length).toBeGreaterThan(5)
  const programs: Child[] = []
  let output: string[] = []
  try {
    for (const [index, line] of transcript.entries())
      if (line.startsWith('$ ')) {
        expect(output, `more output than ${page} shows, before ${line}`).toEqual([])
        const command = line.slice(2)
        const execute = async () => linesOf(await runCommand(command, broker, text, programs))
        output = await execute()
        const next = transcript.findIndex((one, at) => at > index && one.startsWith('$ '))
        for (let tries = 0; POLLED_COMMAND.test(command) && output.length < next - index - 1; tries++) {
          expect(tries, `${command} printed too few lines`).toBeLessThan(POLLS_MAX)
          await new Promise((resolve) => setTimeout(resolve, POLL_MS))
          output = await execute()
        }
      } else expect(normalize(output.shift() ?? '')).toBe(normalize(line))
  } finally {
    for (const program of programs) await program.kill()
  }
}

function linesOf(output: string): string[] {
  return output.split('\n').filter((one) => one !== '')
}

async function runCommand(
  command: string,
  broker: BrokerAddresses,
  page: string,
  programs: Child[],
): Promise<string> {
  const [, name] = PROGRAM.exec(command) ?? []
  if (name !== undefined) {
    programs.push(startProgram(name, page, broker))
    return programs.at(-1)!.nextLine()
  }
  if (command === 'kill %1') {
    await programs.shift()!.kill()
    return ''
  }
  const [, input, args] = MILLRACE.exec(command) ?? []
  return args === undefined ? curl(command, broker.httpUrl) : millrace(args, input, broker)
}

/** Runs a code block from a directory inside the package, so that it can import the package by name. */
function startProgram(name: string, page: string, { port, httpUrl }: BrokerAddresses): Child {
  const [, code] = new RegExp(`^\`\`\`js file=${name}\\n(.*?)^\`\`\``, 'ms').exec(page)!
  const file = join(applicationDirectory(), name)
  writeFileSync(file, code!.replaceAll('127.0.0.1:9092', `127.0.0.1:${port}`).replaceAll(ADDRESS, httpUrl))
  return new Child(process.execPath, [file])
}

/** Emulates curl, which may not be installed. */
async function curl(command: string, url: string): Promise<string> {
  const [, method, headers, json, address] = CURL.exec(command)!
  const response = await fetch(address!.replace(ADDRESS, url), {
    method: method ?? (json === undefined ? 'GET' : 'POST'),
    headers: {
      ...Object.fromEntries([...headers!.matchAll(HEADER)].map(([, name, value]) => [name, value])),
      ...(json === undefined ? {} : { 'content-type': 'application/json' }),
    },
    ...(json === undefined ? {} : { body: json }),
  })
  return response.text()
}

async function millrace(
  args: string,
  input: string | undefined,
  { port, httpUrl }: BrokerAddresses,
): Promise<string> {
  const http =
    /^(?:cluster (?:un)?fence|limit|counter|lock|queue|job|delayed|schedule (?!preview)\w+|webhook (?!preview|verify|listen)\w+) /.test(
      `${args} `,
    )
      ? ` --http ${httpUrl}`
      : ''
  const { notes, out } = await runCli(
    port,
    `${args}${http}`,
    input === undefined ? {} : { input: [`${input}\n`] },
  )
  // A command reports that it waits only if the machine is slow.
  return [...notes.filter((note) => !/^waiting: |^resumed$/.test(note)), out].join('\n')
}

/** Masks the parts of an output line that depend on the time or the number of brokers. */
function normalize(output: string): string {
  return output
    .replace(/(^triggered schedule run \w+@|next run: |\d {2})20\d\d-\S+/g, '$1TIME')
    .replace(/(["@])20\d\d-\d\d-\d\dT[\d:.]+Z(-[\w-]{22})?/g, '$1TIME')
    .replace(/("\w+_ms":|@)[1-9]\d*/g, '$1N')
    .replace(/ \d{4}-\d\d-\d\dT[\d:]+\.\d{3}Z(?= {2})/g, ' TIME')
    .replace(/ since 20\S+/, ' since TIME')
    .replace(/ in [\dms.]+$/, ' in N')
    .replace(/ in [\d.]+m?s: /, ' in N: ')
    .replace(/^(TIME|.*\bmsg_\w+) .*$/, (row) =>
      row
        .replace(/^20\S+/, 'TIME')
        .replace(/\bmsg_\w+/, 'ID')
        .replace(/[\d.]+m?s +\d+$/, 'N ID')
        .replace(/ +/g, ' '),
    )
    .replace(/(?<=^|"id":")\d+-[\da-z]+(?=$|","duplicate")/, 'JOB')
    .replace(/replication factor \d$/, 'replication factor N')
}
