// getOrSetCache of "dgate/storage". See Cache.join for the host's part.
(function (host) {
	async function lead(turn, compute) {
		try {
			return turn.finish(await compute());
		} catch (error) {
			turn.fail(error?.name ?? "Error", error?.message ?? error);
			throw error;
		}
	}

	return {
		async getOrSetCache(id, compute, options) {
			for (;;) {
				const turn = host.join(id, compute, options);
				if (turn.finish) return lead(turn, compute);
				const value = await turn.value;
				if (value !== undefined) return value;
			}
		},
	};
})
