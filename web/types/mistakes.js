// Mistakes that the type check must find. tsc fails if one of them passes, for example because a type has become any.
import { app, call, complete, get, lines } from '../static/assets/api.js';
import { useState } from '../static/assets/lib.js';
import { useLoaded } from '../static/assets/loaded.js';
import { session } from '../static/assets/session.js';
import { store } from '../static/assets/store.js';
import { usePolled, useWatched } from '../static/assets/watched.js';

// @ts-expect-error: a misspelt field of a response
(await get('/deploys'))[0].projcet;
// @ts-expect-error: the same, for a path with a name in it
(await get(`${app('web')}/revisions`))[0].revison;
// @ts-expect-error: the same, through a hook
usePolled('/deploys')[0].value[0].projcet;
// @ts-expect-error
useLoaded(() => get('/deploys'), []).value[0].projcet;
// @ts-expect-error
useWatched('/tasks')[0][0].nmae;
// @ts-expect-error
useState(await get('/deploys'))[0][0].projcet;
// @ts-expect-error: the same, in a stream
lines('/logs', undefined, (values) => values[0].mesage);
// @ts-expect-error
(await complete('/volume-backups', {})).complet;
// @ts-expect-error: the same, in the state that all pages share
store.apps.get('web').spec.instnaces;
// @ts-expect-error
session.info.verison;

// @ts-expect-error: a path that doesn't exist
get(`${app('web')}/revision`);
// @ts-expect-error: a path whose text the check can't see
get(app('web') + '/revisions');
// @ts-expect-error: a method that the path doesn't have
call('DELETE', `${app('web')}/restart`);
// @ts-expect-error: a query parameter that the endpoint doesn't have
get('/deploys?projcet=shop');

// @ts-expect-error: a misspelt field of a request
call('PUT', `${app('web')}/instances`, { instnaces: 2 });
// @ts-expect-error: a value of the wrong type
call('PUT', `${app('web')}/instances`, { instances: '2' });
