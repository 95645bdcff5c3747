import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { Child, run } from '../support/runtime/child-process.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { type HttpBroker, startHttpBroker } from './brokers.ts'
import type { Command } from './driver.ts'
import { eventually } from './scenarios/scenario.ts'

const GUIDES = ['rate-limiting', 'counters', 'locks', 'jobs', 'scheduling', 'customer-webhooks']
/** Includes the time for Maven to download its plugins. */
const STARTUP_MS = 100_000

interface Examples {
  /** The language of the code blocks in the guides. */
  readonly language: 'js' | 'python' | 'java'
  /** Starts the application in examples/, from the repository root. */
  readonly application: Command
  /** Returns the commands that run these code blocks. */
  commandsFor(blocks: readonly string[]): readonly Command[] | Promise<readonly Command[]>
}

function exampleIn(guide: string, language: string): { code: string; output: string } {
  const page = readFileSync(join(packageRoot, `docs/guides/${guide}.md`), 'utf8')
  const [, output, rest] = /Each program prints `(.*?)`(.*)/s.exec(page)!
  const block = rest!.split('```').find((text) => text.startsWith(`${language}\n`))!
  return { code: block.slice(language.length), output: output! }
}

/** Defines tests that run one language's example application and its programs in the service guides. */
export function describeExamples({ language, application, commandsFor }: Examples): void {
  describe('examples', () => {
    let broker: HttpBroker
    let commands: readonly Command[]
    const options = () => ({ directory: packageRoot, environment: { MILLRACE_URL: broker.url, PORT: '0' } })

    beforeAll(async () => {
      commands = await commandsFor(GUIDES.map((guide) => exampleIn(guide, language).code))
      // As in the production checklist.
      broker = await startHttpBroker({ 'auto.create.topics.enable': 'false' })
    })
    afterAll(() => broker?.kill())

    it.each(GUIDES)('the program in docs/guides/%s.md prints the output shown', async (guide) => {
      const { output } = exampleIn(guide, language)
      const [command, ...args] = commands[GUIDES.indexOf(guide)]!
      expect(await run(command, args, options())).toMatchObject({ stdout: `${output}\n`, stderr: '' })
    })

    it('the application limits requests, runs their jobs and stops on SIGTERM', async ({
      onTestFinished,
    }) => {
      const [command, ...args] = application
      const app = new Child(command, args, options())
      onTestFinished(() => void app.process.kill('SIGKILL'))
      const findUrl = () =>
        /on (http:\/\/[\w.]+:\d+)/.exec(app.stdout + app.stderr)?.[1] ?? expect.fail(app.stdout + app.stderr)
      const url = await vi.waitFor(findUrl, STARTUP_MS)

      const statuses: number[] = []
      while (statuses.length < 6) statuses.push((await fetch(`${url}/signups`, { method: 'POST' })).status)
      expect(statuses).toEqual([202, 202, 202, 202, 202, 429])
      await eventually(async () =>
        expect(await broker.send('GET /v1/queues/welcome')).toMatchObject({ counts: { completed: 5 } }),
      )
      await app.kill('SIGTERM')
    })
  })
}
