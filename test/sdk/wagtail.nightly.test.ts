import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { findVenvPython, installPython } from '../support/clients/python-environment.ts'
import { WebhookReceiver } from '../support/fakes/webhook-receiver.ts'
import { Child, run } from '../support/runtime/child-process.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { startHttpBroker } from './brokers.ts'
import { eventually } from './scenarios/scenario.ts'

const PACKAGES = ['wagtail==8.1.1', 'modelsearch==1.3.2', 'django==5.2.20', 'django-tasks==0.12.0']

/** The additions to the settings of `wagtail start`. Only `TASKS` concerns Millrace. */
const localSettings = (cacheUrl: string) => `
from .base import DATABASES, INSTALLED_APPS

TASKS = {"default": {"BACKEND": "millrace.django_tasks.MillraceBackend"}}

INSTALLED_APPS += ["django_tasks", "wagtail.contrib.frontend_cache"]
WAGTAILFRONTENDCACHE = {
    "proxy": {"BACKEND": "wagtail.contrib.frontend_cache.backends.HTTPBackend", "LOCATION": "${cacheUrl}"},
}
# Concurrent tasks wait for SQLite's write lock instead of failing.
DATABASES["default"]["OPTIONS"] = {"transaction_mode": "IMMEDIATE", "timeout": 60}`

/** The generated page type has no field that could refer to a document. */
const MODELS = `
from wagtail.fields import RichTextField
from wagtail.models import Page

class HomePage(Page):
    body = RichTextField(blank=True)`

const PUBLISH = `
with transaction.atomic():
    document = Document.objects.create(title="Price list", file=ContentFile(b"flour", name="prices.txt"))
    body = f'<a linktype="document" id="{document.pk}">Prices</a>'
    page = HomePage.objects.get().add_child(instance=HomePage(title="Waterwheel", body=body, live=False))
    page.save_revision().publish()`

const IMPORTS = `
import json, pathlib
from django.core.files.base import ContentFile
from django.db import transaction
from home.models import HomePage
from wagtail.documents.models import Document
from wagtail.models import Page`

const PRINT_STATE = `
print(json.dumps({
    "pages": [page.title for page in Page.objects.search("waterwheel")],
    "documents": [document.title for document in Document.objects.search("price")],
    "usage": [page.title for document in Document.objects.all() for page, _ in document.get_usage()],
    "files": [path.name for path in pathlib.Path("media").rglob("*.txt")],
}))`

it.skipIf(findVenvPython().missing)(
  'indexes, purges and deletes files for Wagtail, with only its settings changed',
  { timeout: 1_200_000 },
  async () => {
    const bin = await installPython('wagtail', PACKAGES)
    const broker = await startHttpBroker()
    const cache = await WebhookReceiver.open()
    onTestFinished(broker.kill)
    onTestFinished(() => cache.close())
    const directory = testDirectory()
    const options = { directory, environment: { MILLRACE_URL: broker.url }, timeoutMs: 240_000 }
    const manage = (...args: string[]) => run(join(bin, 'python'), ['manage.py', ...args], options)
    const stateAfter = async (code = '') =>
      JSON.parse((await manage('shell', '--no-imports', '-c', IMPORTS + code + PRINT_STATE)).stdout)
    const listJobs = async () =>
      (await broker.send<{ jobs: { name: string; state: string }[] }>('GET /v1/queues/default/jobs')).jobs
    const runWorker = async () => {
      const worker = new Child(join(bin, 'millrace-worker'), ['--settings', 'mysite.settings.dev'], options)
      onTestFinished(() => void worker.process.kill('SIGKILL'))
      await worker.waitFor('stderr', /started a worker/)
      await eventually(async () =>
        expect((await listJobs()).filter(({ state }) => state !== 'completed')).toEqual([]),
      )
      expect(await worker.kill('SIGTERM')).toMatchObject({ code: 0 })
    }
    await run(join(bin, 'wagtail'), ['start', 'mysite', '.'], options)
    writeFileSync(join(directory, 'mysite/settings/local.py'), localSettings(cache.url))
    writeFileSync(join(directory, 'home/models.py'), MODELS)
    await manage('makemigrations', 'home')
    await manage('migrate')

    expect(await stateAfter(PUBLISH)).toEqual({ pages: [], documents: [], usage: [], files: ['prices.txt'] })
    expect(cache.received).toEqual([])
    await runWorker()
    expect(await stateAfter()).toEqual({
      pages: ['Waterwheel'],
      documents: ['Price list'],
      usage: ['Waterwheel'],
      files: ['prices.txt'],
    })
    expect(cache.received).toMatchObject([{ method: 'PURGE', path: '/waterwheel/' }])

    expect(await stateAfter('\nDocument.objects.get().delete()')).toMatchObject({ files: ['prices.txt'] })
    await runWorker()
    expect(await stateAfter()).toMatchObject({ files: [] })

    expect([...new Set((await listJobs()).map(({ name }) => name))].sort()).toEqual([
      'modelsearch.tasks.insert_or_update_object_task',
      'wagtail.contrib.frontend_cache.tasks.purge_urls_from_cache_task',
      'wagtail.tasks.delete_file_from_storage_task',
      'wagtail.tasks.update_reference_index_task',
    ])
  },
)
