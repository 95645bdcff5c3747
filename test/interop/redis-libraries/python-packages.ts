const REDIS = 'redis==8.2.1'
const DJANGO = ['Django==5.2.20', 'django-redis==7.0.0']

/** The pip requirements of each test. `guides.test.ts` compares them with the guide's table of libraries. */
export const PYTHON_PACKAGES = {
  limits: ['limits==5.8.0', 'redis==7.4.1'],
  waiting: [...DJANGO, 'python-redis-lock==4.0.1', REDIS],
  applications: [
    ...DJANGO,
    'channels==4.3.2',
    'channels-redis==4.3.0',
    'huey==3.6.3',
    'dramatiq==2.2.1',
    'rq==3.1.0',
    REDIS,
  ],
  // arq needs redis-py 5. RQ 1 chooses streams by the server's version, and RQ 3 always uses them.
  redis5: ['arq==0.28.0', 'rq==1.16.2', 'redis==5.3.1'],
} as const
