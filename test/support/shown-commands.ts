import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { Child } from './child.ts'
import { packageRoot } from './package-root.ts'
import { sayTo } from './say.ts'
import { testDirectory } from './test-directory.ts'

/** A broker as it is asked: the port for clients of Kafka, and the address for those of HTTP. */
interface AskedBroker {
  readonly port: number
  readonly httpUrl: string
  /** The port for a receiver of webhooks in the place of 9700, where the page starts one. */
  readonly receiverPort?: number
}

const ADDRESS = 'http://127.0.0.1:9644'
const CURL = /^curl -s(?: -X (\w+))?((?: -H '[\w-]+: [^']*')*)(?: --json '(.*)')? '?([^\s']+)'?$/
const HEADER = /-H '([\w-]+): ([^']*)'/g
const PROGRAM = /^node (\S+) &$/
const MILLRACE = /^(?:echo '(.*)' \| )?(?:\.\/)?millrace (.*)$/

const RECEIVER_PORT = /\b9700\b/g
/** Shows what comes of other commands in a moment: asked again until there is as much as the page shows. */
const SOON = /^(?:\.\/)?millrace webhook attempts /
const SOON_TRIES = 200
const SOON_MS = 25

/**
 * Runs the commands of a page of docs/ that stand in blocks of the kind `console`, behind a `$`, and expects the answers that the page
 * shows. Numbers that depend on the time may be others. `node NAME &` starts the program that stands on the page in a block with `file=NAME`, and
 * waits for its first line; `kill %1` ends it.
 */
export async function expectShownAnswers(page: string, broker: AskedBroker): Promise<void> {
  const written = readFileSync(join(packageRoot, 'docs', page), 'utf8')
  const { receiverPort } = broker
  const text = receiverPort === undefined ? written : written.replace(RECEIVER_PORT, String(receiverPort))
  const shown = [...text.matchAll(/^```console\n(.*?)^```/gms)].flatMap(([, lines]) =>
    lines!.trimEnd().split('\n'),
  )
  expect(shown.length).toBeGreaterThan(5)
  const programs: Child[] = []
  let answer: string[] = []
  try {
    for (const [index, line] of shown.entries())
      if (line.startsWith('$ ')) {
        expect(answer, `more than ${page} shows, before ${line}`).toEqual([])
        const command = line.slice(2)
        const ask = async () => linesOf(await answerTo(command, broker, text, programs))
        answer = await ask()
        const next = shown.findIndex((one, at) => at > index && one.startsWith('$ '))
        for (let tries = 0; SOON.test(command) && answer.length < next - index - 1; tries++) {
          expect(tries, `${command} shows less`).toBeLessThan(SOON_TRIES)
          await new Promise((resolve) => setTimeout(resolve, SOON_MS))
          answer = await ask()
        }
      } else expect(lasting(answer.shift() ?? '')).toBe(lasting(line))
  } finally {
    for (const program of programs) await program.kill()
  }
}

function linesOf(said: string): string[] {
  return said.split('\n').filter((one) => one !== '')
}

async function answerTo(
  command: string,
  broker: AskedBroker,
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
  const [, input, words] = MILLRACE.exec(command) ?? []
  return words === undefined ? curl(command, broker.httpUrl) : millrace(words, input, broker)
}

/** Runs a program of the page in a folder of the package, so that its name means itself. */
function startProgram(name: string, page: string, { port, httpUrl }: AskedBroker): Child {
  const [, code] = new RegExp(`^\`\`\`js file=${name}\\n(.*?)^\`\`\``, 'ms').exec(page)!
  const file = join(testDirectory(join(packageRoot, 'dist')), name)
  writeFileSync(file, code!.replaceAll('127.0.0.1:9092', `127.0.0.1:${port}`).replaceAll(ADDRESS, httpUrl))
  return new Child(process.execPath, [file])
}

/** Does what curl would do, which not every machine has. */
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
  words: string,
  input: string | undefined,
  { port, httpUrl }: AskedBroker,
): Promise<string> {
  const http =
    /^(?:limit|counter|lock|delayed|schedule (?!preview|explain-dst)\w+|webhook (?!preview|verify|listen)\w+) /.test(
      `${words} `,
    )
      ? ` --http ${httpUrl}`
      : ''
  const { notes, out } = await sayTo(
    port,
    `${words}${http}`,
    input === undefined ? {} : { input: [`${input}\n`] },
  )
  return [...notes, out].join('\n')
}

/** An answer without what depends on the time, and on the number of brokers. */
function lasting(answer: string): string {
  return answer
    .replace(/(^triggered schedule run \w+@|next run: |\d {2})20\d\d-\S+/g, '$1TIME')
    .replace(/(["@])20\d\d-\d\d-\d\dT[\d:.]+Z(-[\w-]{22})?/g, '$1TIME')
    .replace(/("\w+_ms":|@)[1-9]\d*/g, '$1N')
    .replace(/ \d{4}-\d\d-\d\dT[\d:]+\.\d{3}Z(?= {2})/g, ' TIME')
    .replace(/ in [\dms.]+$/, ' in N')
    .replace(/ in [\d.]+m?s: /, ' in N: ')
    .replace(/^(TIME|.*\bmsg_\w+) .*$/, (row) =>
      row
        .replace(/^20\S+/, 'TIME')
        .replace(/\bmsg_\w+/, 'ID')
        .replace(/[\d.]+m?s$/, 'N')
        .replace(/ +/g, ' '),
    )
    .replace(/replication factor \d$/, 'replication factor N')
}
