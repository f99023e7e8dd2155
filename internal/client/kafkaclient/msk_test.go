package kafkaclient

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"testing"
)

func TestMSKLogin(t *testing.T) {
	sts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>%s</AccessKeyId>
			<SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>
			<Expiration>2999-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>`,
			r.FormValue("RoleArn")+"-"+r.FormValue("ExternalId"))
	}))
	defer sts.Close()
	for name, value := range map[string]string{"EC2_METADATA_DISABLED": "true", "ENDPOINT_URL_STS": sts.URL,
		"ACCESS_KEY_ID": "own", "SECRET_ACCESS_KEY": "s", "PROFILE": "", "CONFIG_FILE": os.DevNull,
		"SHARED_CREDENTIALS_FILE": os.DevNull} {
		t.Setenv("AWS_"+name, value)
	}

	for options, key := range map[string]string{"": "own", `awsRoleArn="role" awsRoleExternalId="7"`: "role-7"} {
		login, err := loginOf(map[string]string{"sasl.mechanism": "AWS_MSK_IAM",
			"sasl.jaas.config": "software.amazon.msk.auth.iam.IAMLoginModule required " + options + ";"})
		if err != nil {
			t.Fatal(err)
		}
		_, first, err := login.Authenticate(t.Context(), "b-1.x.kafka.eu-west-1.amazonaws.com:9098") // it only signs
		if !regexp.MustCompile(`"x-amz-credential":"` + key + `/\d+/eu-west-1/kafka-cluster/`).Match(first) {
			t.Errorf("%s: %s, %v", options, first, err)
		}
	}
}
