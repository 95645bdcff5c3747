import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { expect, it, onTestFinished, vi } from 'vitest'
import { findPostgres } from '../support/clients/external-clients.ts'
import { findVenvPython, installPython } from '../support/clients/python-environment.ts'
import { Child, run } from '../support/runtime/child-process.ts'
import { freePorts } from '../support/runtime/free-ports.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { Postgres } from '../support/runtime/postgres.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { CeleryProcess, startCeleryBroker } from './support.ts'

/** pretix requires an older Celery than the other tests use. */
const PACKAGES = ['pretix==2026.10.1', 'celery==5.6.3', 'kombu==5.7.0', 'redis==7.4.1', 'django==5.2.20']
/** pretix.cfg has no key for the transport. */
const SETTINGS = `
from pretix.settings import *
CELERY_BROKER_TRANSPORT = "millrace.celery:Transport"`
const API = '/api/v1/organizers/mill/events/open-day'
const ORDER = {
  email: 'ada@example.com',
  locale: 'en',
  payment_provider: 'free',
  positions: [{ item: 1 }],
  send_email: true,
}

const eventually = <T>(check: () => T | Promise<T>) => vi.waitFor(check, { timeout: 120_000, interval: 250 })

/** Starts an SMTP server that rejects its first message with a temporary error, and collects the others. */
async function startSmtpSink() {
  const messages: string[] = []
  let isBusy = true
  const server = createServer((socket) => {
    let message: string | null = null
    const reply = (line: string) => socket.write(`${line}\r\n`)
    reply('220 ready')
    createInterface({ input: socket, crlfDelay: Number.POSITIVE_INFINITY })
      .on('error', () => {})
      // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
      .on('line', (line) => {
        if (message === null) {
          if (/^data$/i.test(line)) message = ''
          reply(message !== null ? '354 continue' : /^quit$/i.test(line) ? '221 bye' : '250 ok')
        } else if (line !== '.') message += `${line}\n`
        else {
          if (!isBusy) messages.push(message)
          reply(isBusy ? '452 try again later' : '250 ok')
          isBusy = false
          message = null
        }
      })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return { messages, port: (server.address() as AddressInfo).port }
}

/** Installs pretix and starts its web server, but no worker. */
async function startPretix(celery: { brokerUrl: string; resultBackend: string }, smtpPort: number) {
  const bin = await installPython('pretix', PACKAGES)
  const postgres = await Postgres.start({ fsync: 'off' })
  onTestFinished(() => postgres.stop())
  const directory = testDirectory()
  const address = `127.0.0.1:${(await freePorts(1))[0]}`
  const config = `
[pretix]
url=http://${address}
datadir=${directory}
[django]
debug=off
[database]
backend=postgresql
name=postgres
user=postgres
host=127.0.0.1
port=${postgres.port}
[mail]
host=127.0.0.1
port=${smtpPort}
[celery]
broker=${celery.brokerUrl}
backend=${celery.resultBackend}`
  writeFileSync(join(directory, 'pretix.cfg'), config)
  writeFileSync(join(directory, 'site_settings.py'), SETTINGS)
  const environment = {
    PYTHONPATH: directory,
    DJANGO_SETTINGS_MODULE: 'site_settings',
    PRETIX_CONFIG_FILE: 'pretix.cfg',
  }
  const python = join(bin, 'python')
  const options = { directory, environment, timeoutMs: 900_000 }
  await run(python, ['-m', 'pretix', 'migrate'], options)
  const { stdout } = await run(python, [join(packageRoot, 'test/celery/pretix-shop.py')], options)
  const web = new Child(python, ['-m', 'pretix', 'runserver', '--noreload', address], options)
  onTestFinished(async () => void (await web.kill('SIGKILL')))
  const url = `http://${address}`
  await eventually(() => fetch(`${url}/healthcheck/`))
  return {
    url,
    startWorker: () => new CeleryProcess(bin, ['-A', 'pretix.celery_app', 'worker', '-c', '2'], options),
    callApi: (path: string, body?: object) =>
      fetch(new URL(path, url), {
        headers: { authorization: `Token ${stdout.trim()}`, 'content-type': 'application/json' },
        ...(body && { method: 'POST', body: JSON.stringify(body) }),
      }),
  }
}

/** Adds an item to a new visitor's cart. Resolves to a function that polls the task's result, as a browser does. */
async function addToCart(url: string, item: number): Promise<() => Promise<unknown>> {
  const cookies: string[] = []
  const visit = async (path: string, init: RequestInit = {}) => {
    const response = await fetch(url + path, { ...init, headers: { cookie: cookies.join('; ') } })
    cookies.push(...response.headers.getSetCookie().map((cookie) => cookie.split(';')[0]!))
    expect(response.status).toBe(200)
    return await response.text()
  }
  const [, csrfmiddlewaretoken = ''] = /csrfmiddlewaretoken" value="(\w+)"/.exec(
    await visit('/mill/open-day/'),
  )!
  const body = new URLSearchParams({ csrfmiddlewaretoken, ajax: '1', [`item_${item}`]: '1' })
  const { check_url } = JSON.parse(await visit('/mill/open-day/cart/add', { method: 'POST', body }))
  return async () => JSON.parse(await visit(check_url))
}

it.skipIf(findVenvPython().missing || findPostgres().missing)(
  'runs the carts, mail and exports of pretix, with only its settings changed',
  { timeout: 1_800_000 },
  async () => {
    const broker = await startCeleryBroker()
    const jobsOf = async (queue: string) => {
      type Page = { jobs: { name: string; state: string; error_type: string | null }[] }
      const { jobs } = await broker.send<Page>(`GET /v1/queues/${queue}/jobs`)
      return jobs.map(({ name, state, error_type }) => `${name} ${state} ${error_type ?? ''}`.trim()).sort()
    }
    const smtp = await startSmtpSink()
    const { url, callApi, startWorker } = await startPretix(broker, smtp.port)

    const pollCart = await addToCart(url, 1)
    const pollSoldOutCart = await addToCart(url, 2)
    const { code } = (await (await callApi(`${API}/orders/`, ORDER)).json()) as { code: string }
    const exportRun = await callApi(`${API}/exporters/orderlist/run/`, { _format: 'orders:default' })
    const { download } = (await exportRun.json()) as { download: string }

    expect(await pollCart()).toMatchObject({ ready: false })
    expect(await (await callApi(download)).json()).toMatchObject({ status: 'waiting' })
    expect(smtp.messages).toEqual([])
    expect(await jobsOf('mail')).toEqual(['pretix.base.services.mail.mail_send_task waiting'])

    const worker = startWorker()
    await eventually(async () => expect(await pollCart()).toMatchObject({ ready: true, success: true }))
    await eventually(async () =>
      expect(await pollSoldOutCart()).toMatchObject({
        success: false,
        message: expect.stringContaining('no longer available'),
      }),
    )
    await eventually(async () => expect(await (await callApi(download)).text()).toContain(`"${code}"`))
    await eventually(() => expect(smtp.messages).toEqual([expect.stringContaining(`Your order: ${code}`)]))

    await eventually(async () => {
      expect(await jobsOf('checkout')).toEqual([
        'pretix.base.services.cart.add_items_to_cart completed',
        expect.stringMatching(/^pretix.base.services.cart.add_items_to_cart failed .*CartError$/),
      ])
      expect(await jobsOf('default')).toContain('pretix.base.services.export.export completed')
      // The retry after the SMTP error is a job of its own.
      expect(await jobsOf('mail')).toEqual([
        'pretix.base.services.mail.mail_send_task cancelled Retry',
        'pretix.base.services.mail.mail_send_task completed',
      ])
    })
    expect(await worker.kill('SIGTERM')).toMatchObject({ code: 0 })
  },
)
