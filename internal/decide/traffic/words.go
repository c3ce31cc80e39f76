package traffic

import "strings"

// isCommon reports whether a lowercase word is in commonWords, apart from a plural ending or a final digit.
func isCommon(word string) bool {
	word = strings.TrimRight(word, "0123456789")
	for _, ending := range []string{"", "s", "es"} {
		if strings.Contains(commonWords, " "+strings.TrimSuffix(word, ending)+" ") {
			return true
		}
	}
	return false
}

// commonWords has a space on both sides of each word.
const commonWords = " " +
	"about accept access account action activate activity add address admin agent ajax album alert all analytics answer " +
	"api app application apply appointment approve archive article asset attachment audit auth author authorize " +
	"autocomplete availability avatar balance basket batch billing blog board book booking brand browse bulk buy " +
	"calendar callback campaign cancel card cart catalog categories category change channel charge chart chat check " +
	"checkout class client close code collection comment companies company complete config confirm connect contact " +
	"content contract conversation convert count coupon course create cron css csv current customer dashboard data de " +
	"delete delivery detail device discount doc document domain donate download draft edit email embed employee en " +
	"entries entry es event explore export faq favorite feed feedback file filter folder follow forgot form forum fr " +
	"friend gallery game generate get github google graphql group health healthz help history home hook html image img " +
	"import in inbox index info integration internal inventory invitation invite invoice issue item job join jpg js json " +
	"key known label latest lead lesson library like link list listing live location log login logout mail manage map me " +
	"media member menu message metric mobile model my new newsletter note notification oauth offer order org " +
	"organization out overview page partner password pay payment paypal pdf people permission photo php ping place plan " +
	"player png poll portal post preference preview price pricing print privacy product profile project public publish " +
	"purchase query question queue quote rating read receipt recommendation record redirect refresh refund register " +
	"remove render reply repo report request reservation reset resource rest result return review robots role room rpc " +
	"rss run sale save schedule search send service session setting setup share shipment shipping shop show sign signin " +
	"signout signup site sitemap socket sso start stat static status stock stop store stories story stream stripe submit " +
	"subscribe subscription summary support survey svg sync tag task team template tenant term thread thumbnail ticket " +
	"timeline to todo token topic track transaction transfer txt unsubscribe up update upload usage user v validate " +
	"verify version video view vote wallet watch web webhook well widget wiki wishlist workspace wp ws xml "
