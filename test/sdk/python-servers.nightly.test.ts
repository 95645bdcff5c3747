import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { passwordOf } from '../support/brokers/multi-auth-broker.ts'
import { findVenvPython, installPython } from '../support/clients/python-environment.ts'
import { Child } from '../support/runtime/child-process.ts'
import { freePorts } from '../support/runtime/free-ports.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { type SecureBroker, startSecureBroker } from './brokers.ts'
import { eventually } from './scenarios/scenario.ts'

/** From 2.0.27, uWSGI always enables threads. */
const PACKAGES = [
  'django==5.2.20',
  'gevent==26.9.0',
  'gunicorn==27.0.1',
  'packaging==26.3',
  'pyuwsgi==2.0.26',
]
const REQUEST_COUNT = 12

/** A server that preloads this module forks, and may then patch, a client with connections and a loop. */
const APPLICATION = `
import os, time
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connections
from django.http import JsonResponse
from django.urls import path
from millrace import Millrace

client = Millrace(username="admin", password=os.environ["PASSWORD"], ca_file=os.environ["CA"], check_timeout=30)
client.queues.set("web")
with client.locks.acquire("startup"):
    client.limits.set("web", limit=1_000_000, window="1m")

def work(request):
    job = client.jobs.enqueue("web", request.GET["n"])
    allowed = client.limits.check("web").allowed
    # The first request outlasts the lease, so its lock must be renewed.
    with client.locks.acquire("web", ttl=4) as lock:
        if request.GET["n"] == "0":
            time.sleep(4.5)
        # Django's shared connection does not support patching after the import.
        with connections.create_connection("default").cursor() as cursor:
            cursor.execute("select 1")
    return JsonResponse({"payload": client.jobs.get("web", job.id).payload, "allowed": allowed, "token": lock.token})

urlpatterns = [path("work", work), path("ready", lambda request: JsonResponse({}))]
settings.configure(SECRET_KEY="test", ALLOWED_HOSTS=["*"], ROOT_URLCONF=__name__, DEBUG_PROPAGATE_EXCEPTIONS=True,
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "web.db"}})
application = get_wsgi_application()`

const GUNICORN = 'gunicorn web --bind ADDRESS --workers 2'
const UWSGI = 'pyuwsgi --module web --http-socket ADDRESS --master --processes 2 --die-on-term'
const COMMANDS = [
  ...['sync', 'gthread --threads 4', 'gevent'].flatMap((kind) => [
    `${GUNICORN} -k ${kind}`,
    `${GUNICORN} -k ${kind} --preload`,
  ]),
  UWSGI,
  `${UWSGI} --enable-threads`,
  `${UWSGI} --threads 4`,
  `${UWSGI} --gevent 20 --gevent-monkey-patch`,
  `${UWSGI} --gevent 20 --gevent-early-monkey-patch`,
]

describe.skipIf(findVenvPython().missing)('the synchronous Python client in a Django project', () => {
  let bin: string
  let broker: SecureBroker
  beforeAll(async () => {
    bin = await installPython('servers', PACKAGES)
    broker = await startSecureBroker('SASL_SSL')
  }, 900_000)
  afterAll(() => broker?.kill())

  it.for(COMMANDS)(
    'enqueues, checks a limit and holds a lock under %s',
    async (command, { onTestFinished }) => {
      const directory = testDirectory()
      writeFileSync(join(directory, 'web.py'), APPLICATION)
      const address = `127.0.0.1:${(await freePorts(1))[0]}`
      const [program, ...args] = command.replace('ADDRESS', address).split(' ')
      const environment = {
        MILLRACE_URL: broker.url,
        PASSWORD: passwordOf('admin'),
        CA: broker.file('ca.pem'),
      }
      const server = new Child(join(bin, program!), args, { directory, environment })
      onTestFinished(async ({ task }) => {
        const { stderr } = await server.kill('SIGTERM')
        if (task.result?.state === 'fail') console.error(stderr)
      })
      const get = async (path: string) => (await fetch(`http://${address}/${path}`)).json()
      await eventually(() => get('ready'))

      const numbers = Array.from({ length: REQUEST_COUNT }, (_, index) => String(index))
      const responses = (await Promise.all(numbers.map((n) => get(`work?n=${n}`)))) as { token: number }[]

      expect(responses).toMatchObject(numbers.map((payload) => ({ payload, allowed: true })))
      expect(new Set(responses.map(({ token }) => token)).size).toBe(REQUEST_COUNT)
    },
  )
})
