// Package autoscale decides how many instances a service needs, and why.
//
// [Gather] turns the samples of a service's instances into one [Frame] a
// tick; [Decide] looks at the recent frames and the [Policy] and returns a
// [Decision]; [Decision.Sentence] puts it in words; a [Record] has a
// decision with its whole input, and [Replay] makes it again; [Simulate] runs
// recorded frames through another policy.
//
// The package is pure. It never reads a clock, a file or a socket, starts no
// goroutine, keeps nothing between two calls, and knows neither containers nor
// hosts. Equal inputs give equal decisions, so a decision can be replayed from
// what was recorded with it.
//
// # The formula
//
// Load is counted in instances' worth: four instances that use half of their
// limit carry a load of 2.
//
//	load   = measured instances × mean utilisation
//	middle = (scale_in_below + scale_out_above) / 2
//	target = middle … two thirds of the way from there to scale_out_above
//	wanted = ceil(load / target)
//
// This is the ratio rule of the Kubernetes Horizontal Pod Autoscaler
// (desired = ceil(current × metric / target)), so a step is in proportion to
// the load and not ±1. Two things differ. A band takes the place of HPA's
// target ± 10 %: inside of it only a surplus goes. And the load is averaged
// instead of the utilisation, so that a change of the count inside the window
// does not distort it. Metrics are judged one by one. One that is above its
// line is enough to grow, and the largest wish counts; all must be below their
// lines to shrink.
//
// # What clients do
//
// Requests, InFlight and the latencies are measured by the load balancers, for
// the whole service. They go by the same rules, with these differences: all
// ready instances share them, also those that warm up or send no sample; a
// threshold UpTo(50) is a band of 25 to 50; and a Frame that is Blind, because
// not every balancer has reported, never lets the service shrink by them.
// A metric of the application's own, such as the length of a queue, goes by the
// same rules.
//
// Requests are counted as they arrive, so growing by them is no guess. The default
// Out.MaxStep does not bound it, and the default Out.Cooldown does not hold while there
// are more than all instances in force should get.
//
// # Head room
//
// Where a new instance serves within seconds, a rising load is answered in time
// and head room is wasted; where it takes half a minute, head room is all there
// is. So the target follows Input.TimeToServe, the time from placing an instance
// until it is ready and no longer uses all of its CPU, as measured on the
// service: up to 2 s it is halfway between the middle and the upper line (two
// thirds with the default lines: 75 %), from 30 s on, and while nothing is known,
// it is the middle; in between it moves in proportion.
//
// # Windows
//
// A frame stands for the sampling interval that ends with it, and is in a
// window when the middle of that interval is. Windows end at the newest frame,
// which must not be stale: older than 5 s and than three sampling intervals. A direction's wish is
// the mean of one Window, and it must have stood for Stabilization: of all
// windows that end in that time the most cautious one counts, which is the
// highest load for shrinking and the lowest for growing. Averaging over
// sub-windows of the direction's own length keeps one odd sample from holding
// a service up for the whole time. To grow takes two frames at least: a single
// sample is no proof.
//
// # What an instance can use
//
// The use of CPU is a part of the limit, or of the whole host where there is none.
// An application with one thread is full at one core of eight, which reads 12.5 %. So
// [UsableCores] learns from the frames what an instance can use: its use stays where it is,
// at a core or more, while requests pile up. Where requests are not measured, 15 s at one core
// are taken for that. From then on use is a part of those cores, until more is seen. Without a
// limit, and while neither that is known nor any instance has used more than one core, a
// service does not shrink as if they could. A limit says it from the beginning.
//
// # Growing
//
// A metric above its line, averaged over Out.Window, makes the service grow.
// A CPU at 90 % of its limit, or one held back by it in half of the scheduling
// periods while above the line, is saturated: use cannot exceed the limit, so
// the load that is seen is less than the load that is there, and the wish is
// at least twice the measured instances, and four times where that was not enough within the
// last 10 s and new ones serve at once. A CPU at 90 % that is also held back
// in half of the periods counts as above its line wherever that line is;
// otherwise a line near 100 % could never be crossed.
//
// Where the load balancers tell how many requests there are, nothing has to be
// guessed. The CPU that one costs is learned from the frames below saturation;
// what is served, and what piles up in flight besides, is the load that arrives:
//
//	cost     = busy instances / requests per second
//	arriving = busy instances + cost × growth of in flight per second
//	ahead    = arriving + its trend until new instances serve
//	waiting  = in flight − what is in flight at the usual latency
//	backlog  = what waits by then, to be answered within the same time, or 1 s
//	rising   = arriving + its rise in 2 s
//	wanted   = the largest of ceil(ahead / target), ceil(ahead + backlog), ceil(rising / target)
//
// A trend of 5, 10 or 20 s is believed for twice as long as it has been there. A rise that has
// lasted for two seconds counts where new instances serve at once: what is too much leaves
// soon.
//
// It takes the place of the use of a saturated CPU, and of the default of
// Out.MaxStep, which bounds guesses. A backlog counts once: not again while the
// instances come that were ordered for it. One frame is enough where more
// arrives than the instances can do, by half of one at least: a pause of one of them does not
// look like that. It must also be three times as much as the load differs from one second to
// the next by chance, or half as much again as they can do. A few heavy requests come in
// lumps, and would start instances that nothing is left for.
//
// Where the parked instances are too few for what arrives, the backlog is that of a start.
// A backlog of more than half a second also counts where it has stopped growing, as it does when
// clients give up or wait for each answer.
//
// What has served throughout Out.Window counts for that, also while it warms up:
// if the others are still saturated beside it, it was not enough.
//
// Without bands of an operator's own, a service whose instances serve at once
// grows for a load between its line and saturation only when that is so over
// 30 s. Nobody waits before the CPU is full, and peaks may fill it up to 90 %.
//
// Desired counts instances that start and warm up, so a wish that does not
// exceed it is already on its way: warming_up. Their own use does not enter
// the load (a start-up burst that is read as load drives a service to its
// maximum). Instances beyond Desired are on their way out and are not counted
// on either.
//
// Where no host has CPU left, more instances would only share it. Such a growth is
// left undone, host_full, unless it is memory that asks for it. Nor does a service grow
// for memory that each instance takes however many there are, memory_not_shared; beside
// other metrics such memory is not looked at. [Footprint] recognises it after a growth.
//
// Out.Cooldown runs from the last growth only: shrinking never delays growing.
// It holds back corrections while the instances of the last growth are still
// coming. The default does not apply to a saturated CPU, nor when
// everything that was ordered is warm and not enough: by then the last growth has
// had its effect. A longer one, which an operator has set, always holds.
//
// # Shrinking
//
// All metrics must be below their lines, over In.Window and, on today's count,
// over every In.Window that ended within In.Stabilization; the history must
// reach back that far with four frames in five. The wish of the highest load
// counts. Where the formula rounds up to the present count, being below the
// line asks for one instance fewer.
//
// The rest must be able to carry what was there, apart from requests that had waited: the
// highest load of any Out.Window in that time, put on the instances that stay, must not exceed
// 0.9 × scale_out_above. Growing is triggered by just such a mean over
// Out.Window, so the load of the recent past on the smaller count would not
// have made it grow again; the tenth is head room for noise. Instances that
// are not ready are not counted among the rest. Otherwise would_overload.
//
// Inside the band a surplus goes by the same rules: more instances than the load
// needs at the target, left by a growth that was too large or by a load that has
// fallen. The longer new instances take to serve, the lower is the utilisation
// that counts as a surplus, down to the lower line from 30 s on.
//
// In.Cooldown runs from the last change in either direction, and from when the last instance
// began to serve: until then a growth has had no effect.
//
// The defaults of shrinking are for services that start slowly. Where new
// instances serve within 2 s, or what leaves is parked and so back at once
// (Input.TimeToReturn), they come down to a stabilization of 30 s, a cooldown
// of 10 s and no largest step: what has left is back in time. The default cooldown
// is the longer the smaller the part is that leaves, 16 s for a half and 160 s for
// a twentieth: a small surplus costs less than changing often.
//
// # Bursts
//
// A burst is a rise of the requests that uses up the head room before a new instance could
// serve. One may be an exception. After two within 15 minutes the service keeps what the
// smaller one needed at its beginning, with requests waiting for a quarter of a second:
//
//	reaction = sampling interval + time until an instance serves
//	needed   = load / (1 + 0.25 s / reaction)
//	a burst  : needed > load one reaction earlier / target
//
// This only limits shrinking, and only where In.Stabilization is the default.
//
// # What is not known
//
// A ready instance without a fresh sample is missing. When growing is
// considered, it neither carries load nor offers capacity: the others prove what
// they need, and it is kept beside them. When shrinking is, it is taken to use
// everything, as in HPA, so silence never removes an instance. An instance that
// warms up is left out of the load when growing is considered; when shrinking
// is, it is taken to carry as much as the measured ones do. Without any measured
// instance nothing changes.
//
// # Bounds
//
// The wish passes through its bounds in this order, and each that changes it
// leaves a [Limit]: growing full hosts, stabilization, max, cooldown, max step; shrinking
// min, stabilization, overload, bursts, cooldown, max step. A Desired outside of
// [Min, Max], which an edit of the policy can cause, goes to the bound at
// once. Where new instances take a minute and more to serve, the result is raised to
// Input.Foreseen, which never lowers it. An operator's count stands above all of it.
package autoscale
